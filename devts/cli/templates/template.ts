/** Describes a template of `devts new`, and holds the files that each project has. */
import { COMPOSE_FILE } from "./compose.ts";

/** The folder of a project with its copy of devts, if no registry has that. */
export const VENDOR = "vendor/devts";

/** A small project to begin with. */
export interface Template {
  /** A description of the project, as a noun phrase. */
  readonly about: string;
  /** The instruction that the user follows once two processes run. */
  readonly start: string;
  /** The cluster port of its first process, unless that is the default. */
  readonly port?: number;
  /** How to run it on several servers, in Markdown. */
  readonly servers: string;
  /** `true` if it has SQL tables, and so imports `pg` and PGlite. */
  readonly hasTables?: boolean;
  /** Contents of its files, by path. They run unchanged in each runtime. */
  readonly files: Readonly<Record<string, string>>;
}

/** A runtime for which `devts new` writes projects. */
export type Runtime = "deno" | "node" | "bun";

/** The values that differ between two projects of a template. */
export interface Project {
  readonly name: string;
  readonly runtime: Runtime;
  /** The version of devts, and whether it is that of JSR or of npm. */
  readonly version: string;
  readonly format: "jsr" | "npm";
  /** `true` if devts is in {@linkcode VENDOR}. */
  readonly isVendored: boolean;
  /** The secret of the cluster, and the password of its database, for Compose. */
  readonly secret: string;
  readonly password: string;
}

/** The commands of a project. */
interface Commands {
  readonly install: string;
  readonly start: string;
  readonly test: string;
  /** The command line of devts. */
  readonly devts: string;
}

const COMMANDS: Readonly<Record<Runtime, Commands>> = {
  deno: {
    install: "deno install",
    start: "deno task start",
    test: "deno task test",
    devts: "deno run -A jsr:@devts/devts/cli",
  },
  node: {
    install: "npm install",
    start: "npm start --",
    test: "npm test",
    devts: "npx @devts/devts",
  },
  bun: {
    install: "bun install",
    start: "bun start",
    test: "bun test",
    devts: "bun --bun x @devts/devts",
  },
};

/** Returns the files of a project, by path. */
export function projectFiles(
  { about, start, port, servers, hasTables = false, files }: Template,
  project: Project,
): ReadonlyMap<string, string> {
  const { name, runtime, isVendored, secret, password } = project;
  const commands = COMMANDS[runtime];
  const [manifest, text] = runtime === "deno"
    ? ["deno.json", denoManifest(project, hasTables)]
    : ["package.json", packageManifest(project, hasTables)];
  const isLinked = runtime === "deno" && isVendored && project.format === "jsr";
  const devts = isLinked
    ? `deno run -A ${VENDOR}/devts/cli/mod.ts`
    : commands.devts;
  return new Map([
    ...Object.entries(files),
    [manifest, `${JSON.stringify(text, null, 2)}\n`],
    ["Dockerfile", dockerfile(project)],
    ["compose.yaml", COMPOSE_FILE],
    [".env", `APP_SECRET=${secret}\nDB_PASSWORD=${password}\n`],
    [".dockerignore", "node_modules\n.git\n.env\ndata.db*\n"],
    [".gitignore", "node_modules\n.env\ndata.db*\n"],
    [
      "README.md",
      `# ${name}

This is ${about}.

\`\`\`sh
${commands.install}
${commands.test}
${commands.start} 8000
\`\`\`

${start}

While it runs, this shows its dashboard:

\`\`\`sh
${devts} page${port ? ` --join ${port}` : ""}
\`\`\`

${servers}
This prints a new secret:

\`\`\`sh
${devts} secret
\`\`\`

This starts PostgreSQL and three replicas, at http://127.0.0.1:8000:

\`\`\`sh
docker compose up --build
\`\`\`
`,
    ],
  ]);
}

/** Returns the first commands to run in a new project. */
export function firstCommands(runtime: Runtime): readonly string[] {
  const { install, test, start } = COMMANDS[runtime];
  return [install, test, `${start} 8000`];
}

/** The driver of PostgreSQL, which the npm package does not install by itself. */
const PG = "^8.16.0";
/** The embedded PostgreSQL of projects with tables. */
const PGLITE = "^0.6.4";

function denoManifest(
  { version, format, isVendored }: Project,
  hasTables: boolean,
): object {
  return {
    tasks: {
      // Deno lets no narrower flag read the owners of sockets, which keeps other users of the machine out.
      start: "deno run -A main.ts",
      test: "deno test --allow-net --allow-env --allow-sys --allow-read",
    },
    imports: {
      "@devts/devts": `${format}:@devts/devts@^${version}`,
      ...(format === "npm" || hasTables) && { pg: `npm:pg@${PG}` },
      ...hasTables && {
        "@electric-sql/pglite": `npm:@electric-sql/pglite@${PGLITE}`,
        "@types/pg": "npm:@types/pg@8",
      },
    },
    ...format === "npm" && { nodeModulesDir: "auto" },
    ...isVendored && { links: [`./${VENDOR}`], exclude: [VENDOR] },
  };
}

function packageManifest(
  { name, runtime, version, isVendored }: Project,
  hasTables: boolean,
): object {
  return {
    name,
    private: true,
    type: "module",
    scripts: runtime === "node"
      ? { start: "node main.ts", test: "node --test" }
      : { start: "bun main.ts", test: "bun test" },
    ...runtime === "node" && { engines: { node: ">=26" } },
    dependencies: {
      "@devts/devts": isVendored ? `file:${VENDOR}` : `^${version}`,
      ...hasTables && { "@electric-sql/pglite": PGLITE },
      pg: PG,
    },
    ...hasTables && { devDependencies: { "@types/pg": "8" } },
  };
}

function dockerfile({ runtime, isVendored }: Project): string {
  const vendor = isVendored ? [`COPY ${VENDOR} ${VENDOR}`] : [];
  const { image, user, build, command } = {
    deno: {
      image: "denoland/deno:2.9.11",
      user: "deno",
      build: ["COPY . .", "RUN deno install --entrypoint main.ts"],
      command: ["deno", "task", "start"],
    },
    node: {
      image: "node:26-slim",
      user: "node",
      build: [
        ...vendor,
        "COPY package*.json ./",
        "RUN npm install --omit=dev",
        "COPY . .",
      ],
      command: ["node", "main.ts"],
    },
    bun: {
      image: "oven/bun:1",
      user: "bun",
      build: [
        ...vendor,
        "COPY package.json bun.lock* ./",
        "RUN bun install --production",
        "COPY . .",
      ],
      command: ["bun", "main.ts"],
    },
  }[runtime];
  return `FROM ${image}
WORKDIR /app
ENV PORT=8000 HOST=0.0.0.0 DATA=/data/data.db
EXPOSE 8000 7946 9000
${build.join("\n")}
RUN install --directory --owner=${user} /data
VOLUME /data
USER ${user}
CMD ${JSON.stringify(command).replaceAll(",", ", ")}
`;
}
