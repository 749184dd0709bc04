/**
 * The clients of the web servers in `bench:apps`: browsers with sessions, and editors.
 *
 * @module
 */
import { Agent, get } from "node:http";
// @ts-ignore -- installed when it is first needed
import { HocuspocusProvider } from "@hocuspocus/provider";
// @ts-ignore -- installed when it is first needed
import { WebsocketProvider } from "y-websocket";
// @ts-ignore -- installed when it is first needed
import { Doc } from "yjs";
import { until } from "../../harness/serve.ts";
import { serve } from "./role.ts";

/** Number of users, each with a session. */
const USERS = 64;
/** Number of documents that are opened at the same time, and of keystrokes that leave together. */
const BATCH = 20;
/** Time for all texts to arrive, in ms. */
const PATIENCE = 120_000;

const agent = new Agent({ keepAlive: true });
const cookies = new Map<number, string>();
const counts = new Map<number, number>();

/** Sends a request of a user to a server, and checks that its session counts it. */
async function visit(port: number, path: string, user: number): Promise<void> {
  const cookie = cookies.get(user);
  const headers = cookie === undefined ? {} : { cookie };
  const text = await new Promise<string>((resolve, reject) => {
    get({ host: "127.0.0.1", port, path, agent, headers }, (response) => {
      const [set] = response.headers["set-cookie"] ?? [];
      if (set !== undefined) cookies.set(user, set.split(";")[0] ?? "");
      let body = "";
      response.setEncoding("utf8").on("data", (part) => body += part)
        .on("end", () => resolve(body));
    }).on("error", reject);
  });
  const count = (counts.get(user) ?? 0) + Number(path === "/");
  if (text !== `${count}`) {
    throw new Error(`Request ${count} of a session was counted as ${text}`);
  }
  counts.set(user, count);
}

interface Text {
  readonly length: number;
  insert(at: number, text: string): void;
}

/** A text that one user writes at a server, and another one reads at the next. */
const texts: { readonly written: Text; readonly read: Text }[] = [];

async function openText(
  name: string,
  port: number,
  isOther: boolean,
): Promise<Text> {
  const document = new Doc();
  const url = `ws://127.0.0.1:${port}`;
  const provider = isOther
    ? new HocuspocusProvider({ url, name, document })
    : new WebsocketProvider(url, name, document, { disableBc: true });
  if (!await until(() => provider.synced, PATIENCE)) {
    throw new Error(`Cannot open a document at ${url}`);
  }
  return document.getText();
}

await serve({
  /** Sends requests. Those of a user come one after the other, and to another server each time. */
  sessions: async (args) => {
    const ports = args.text("ports").split(" ").map(Number);
    let left = args.number("count");
    const path = args.text("path");
    await Promise.all(Array.from({ length: USERS }, async (_, user) => {
      if (!cookies.has(user)) await visit(ports[0] ?? 0, "/", user);
      for (let i = 0; left-- > 0; i++) {
        await visit(ports[(user + i) % ports.length] ?? 0, path, user);
      }
    }));
    return {};
  },
  /** Opens documents, each at two servers. */
  open: async (args) => {
    const ports = args.text("ports").split(" ").map(Number);
    const isOther = args.text("provider") === "hocuspocus";
    const count = args.number("documents");
    let next = 0;
    const open = async (): Promise<void> => {
      while (next < count) {
        const i = next++;
        const [written, read] = await Promise.all(
          [0, 1].map((at) =>
            openText(`text-${i}`, ports[(i + at) % ports.length] ?? 0, isOther)
          ),
        );
        if (written && read) texts.push({ written, read });
      }
    };
    await Promise.all(Array.from({ length: BATCH }, open));
    return {};
  },
  /** Writes to one document after the other, and waits until the readers have all keystrokes. */
  documents: async (args) => {
    const count = args.number("count");
    for (let i = 0; i < count; i++) {
      const written = texts[i % texts.length]?.written;
      written?.insert(written.length, "x");
      if (i % BATCH === 0) {
        await new Promise((resolve) => setImmediate(resolve));
      }
    }
    const isDone = await until(
      () => texts.every(({ written, read }) => read.length === written.length),
      PATIENCE,
    );
    if (!isDone) throw new Error("Some keystrokes did not arrive");
    return {};
  },
});
