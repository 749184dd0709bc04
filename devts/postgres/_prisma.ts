/** A client of Prisma for a schema with one model, as `prisma generate` writes it. */
import { PrismaPg } from "@prisma/adapter-pg";
import {
  getPrismaClient,
  type ITXClientDenyList,
} from "@prisma/client/runtime/client";

const COMPILER = "@prisma/client/runtime/query_compiler_fast_bg.postgresql";

export const PrismaClient = getPrismaClient({
  previewFeatures: [],
  clientVersion: "7.10.1",
  engineVersion: "",
  activeProvider: "postgresql",
  inlineSchema: `datasource db {
    provider = "postgresql"
  }
  model part {
    id Int @id
    parent Int?
    whole part? @relation("parts", fields: [parent], references: [id])
    parts part[] @relation("parts")
  }`,
  runtimeDataModel: {
    models: {
      part: {
        dbName: null,
        schema: null,
        fields: [],
        uniqueFields: [],
        uniqueIndexes: [],
        primaryKey: null,
      },
    },
    enums: {},
    types: {},
  },
  parameterizationSchema: { strings: [], graph: "AAAA" },
  compilerWasm: {
    getRuntime: () => import(`${COMPILER}.mjs`),
    async getQueryCompilerWasmModule() {
      const { wasm } = await import(`${COMPILER}.wasm-base64.mjs`);
      return new WebAssembly.Module(Uint8Array.fromBase64(wasm));
    },
    importName: "./query_compiler_fast_bg.js",
  },
});

type Client = InstanceType<typeof PrismaClient>;

/** The client that Prisma passes to the callback of a transaction. */
export type PrismaTransaction = Omit<Client, ITXClientDenyList>;

/** Returns a client for a database. */
export function prismaClient(
  connectionString: string,
  pool: object = {},
): Client {
  return new PrismaClient({
    adapter: new PrismaPg({ connectionString, ...pool }),
  });
}
