import { assertEquals, assertRejects } from "@std/assert";
import { JoinError, Node, nodeParts } from "@devts/devts";
import { refuseOtherUser } from "./machine_users.ts";

const ENDS = { local: "tcp://127.0.0.1:7946", remote: "tcp://127.0.0.1:40000" };
const [HERE, THERE] = ["0100007F:1F0A", "0100007F:9C40"];

function row(
  from: string,
  to: string,
  user: number,
  inode = 7,
  state = "01",
): string {
  return `   0: ${from} ${to} ${state} 00000000:00000000 00:00000000 00000000  ${user}        0 ${inode} 1\n`;
}

/** Returns the code of the refusal for tables of IPv4 and IPv6. */
async function codeOf(
  tcp: string,
  tcp6 = "",
  id = "server",
  ends = ENDS,
): Promise<string | undefined> {
  const read = (path: string): Promise<string> =>
    Promise.resolve(path.endsWith("6") ? tcp6 : tcp);
  return (await refuseOtherUser(ends, id, read))?.code;
}

const pair = (own: number, other: number): string =>
  row(HERE, THERE, own) + row(THERE, HERE, other);

Deno.test("a node admits its own user and root, and only a command of root admits others", async () => {
  assertEquals(await codeOf(pair(1000, 1000)), undefined);
  assertEquals(await codeOf(pair(1000, 0)), undefined);
  assertEquals(await codeOf(pair(1000, 1001)), "format");
  assertEquals(await codeOf(pair(0, 1000)), "format");
  assertEquals(await codeOf(pair(0, 1000), "", "cli-00000000"), undefined);
  assertEquals(await codeOf(pair(1001, 1000), "", "cli-00000000"), "format");
});

Deno.test("the owner is found for IPv6 and mapped addresses, and not by the port alone", async () => {
  const mapped = "0000000000000000FFFF0000";
  const own = row(HERE, THERE, 1000);
  assertEquals(
    await codeOf(own, row(mapped + THERE, mapped + HERE, 1001)),
    "format",
  );
  assertEquals(
    await codeOf(row("0200007F:9C40", HERE, 1000) + pair(1000, 1001)),
    "format",
  );
  const six = pair(1000, 1001).replaceAll(
    "0100007F",
    "01000000".padStart(32, "0"),
  );
  const ends = { local: "tcp://[::1]:7946", remote: "tcp://[::1]:40000" };
  assertEquals(await codeOf("", six, "server", ends), "format");
});

Deno.test("a peer cannot evade the check by closing its socket, or by using up the descriptors", async () => {
  assertEquals(
    await codeOf(row(HERE, THERE, 1000) + row(THERE, HERE, 0, 0)),
    "busy",
  );
  assertEquals(await codeOf(row(HERE, THERE, 1000, 7, "08")), "busy");
  assertEquals(await codeOf(row(HERE, "00000000:0000", 1000, 7, "0A")), "busy");
  const read = (): Promise<string> =>
    Promise.reject(Object.assign(new Error(), { code: "EMFILE" }));
  assertEquals((await refuseOtherUser(ENDS, "server", read))?.code, "busy");
});

Deno.test("a forwarded port, and a system without the tables, admit the peer", async () => {
  assertEquals(await codeOf(row(HERE, THERE, 1000)), undefined);
  assertEquals(await codeOf(""), undefined);
});

Deno.test({
  name: "both ends check real sockets, and `join` rejects with the reason",
  ignore: Deno.build.os !== "linux",
}, async () => {
  let user = 1000;
  /** Reads the real table, in which each socket gets the next user. */
  const read = async (path: string): Promise<string> =>
    (await Deno.readTextFile(path)).replace(
      /(?<=:\w{8} \w{8}) +\d+(?= +\d+ \d+)/g,
      () => ` ${user++}`,
    );
  const options = { cluster: "test", logLevel: "none" } as const;
  await using usual = new Node(nodeParts(options));
  await using wary = new Node({
    ...nodeParts(options),
    refuseStranger: (connection) => refuseOtherUser(connection, "wary", read),
  });
  for (const [dialer, acceptor] of [[usual, wary], [wary, usual]] as const) {
    const address = await acceptor.listen("tcp://127.0.0.1:0");
    await assertRejects(
      () => dialer.join(address),
      JoinError,
      "run both as one user",
    );
  }
  const hasCheck = (insecure: boolean): boolean =>
    "refuseStranger" in nodeParts({ ...options, insecure });
  assertEquals([hasCheck(false), hasCheck(true)], [true, false]);
});
