/** Paths of the packages of Debian, Ubuntu and Google. */
const PATHS = [
  "/usr/bin/chromium",
  "/usr/bin/chromium-browser",
  "/usr/bin/google-chrome",
];

/** A headless browser that shows one page. Disposing it ends the browser. */
export interface Browser extends AsyncDisposable {
  /** Rejects with the browser's output if it ends by itself. */
  readonly ended: Promise<never>;
  /** Runs an expression in the page until its value is true. */
  until(expression: string): Promise<void>;
  /** Waits until the text of the first element for a selector matches. */
  shows(selector: string, pattern: RegExp): Promise<void>;
  /** Presses keys. `\r` is Enter. */
  type(keys: string): Promise<void>;
  /** Waits for an element with a text, focuses it, and presses Enter. */
  press(selector: string, text?: string): Promise<void>;
  /** Returns a picture of the whole page, as a PNG. */
  picture(width?: number): Promise<Uint8Array>;
}

/** Returns the path of Chromium; null if it is not installed. */
export function findChromium(): string | null {
  return PATHS.find((path) => isFile(path)) ?? null;
}

/**
 * Opens a page in a new browser with an empty profile.
 *
 * @param flags Further flags of Chromium.
 */
export async function openPage(
  chromium: string,
  url: string,
  flags: readonly string[] = [],
): Promise<Browser> {
  const profile = await Deno.makeTempDir({ prefix: "devts_page_" });
  const child = new Deno.Command(chromium, {
    args: [
      "--headless",
      "--no-sandbox",
      "--disable-gpu",
      "--disable-quic",
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-sync",
      "--no-first-run",
      "--remote-debugging-port=0",
      `--user-data-dir=${profile}`,
      ...flags,
      url,
    ],
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  const output = new Response(child.stderr).text();
  const ended = output.then((text): never => {
    throw new Error(`Chromium ended: ${text.slice(-2_000)}`);
  });
  ended.catch(() => {});
  const browser: Browser = {
    ended,
    shows: (selector, pattern) =>
      browser.until(
        `${pattern}.test(document.querySelector(${
          JSON.stringify(selector)
        }).innerText)`,
      ),
    type: (keys) => Promise.race([type(profile, keys), ended]),
    async press(selector, text = "") {
      await browser.until(
        `[...document.querySelectorAll(${
          JSON.stringify(selector)
        })].some((one) =>
        one.innerText.includes(${
          JSON.stringify(text)
        }) && (one.focus(), document.activeElement === one))`,
      );
      await browser.type("\r");
    },
    until: (expression) => Promise.race([until(profile, expression), ended]),
    picture: (width) => Promise.race([picture(profile, width), ended]),
    async [Symbol.asyncDispose]() {
      killQuietly(child);
      await child.status;
      // Its child processes write to the profile until they end.
      await output;
      await Deno.remove(profile, { recursive: true });
    },
  };
  return browser;
}

/** Asks the page of a browser by the protocol of its developer tools. */
async function until(profile: string, expression: string): Promise<void> {
  const socket = new WebSocket(await addressOfPage(profile));
  const ask = (): void => {
    const params = { expression: `Boolean(${expression})` };
    const request = { id: 1, method: "Runtime.evaluate", params };
    socket.send(JSON.stringify(request));
  };
  socket.onopen = ask;
  const { promise: isTrue, resolve } = Promise.withResolvers<void>();
  socket.onmessage = ({ data }) => {
    if (JSON.parse(data).result?.result?.value === true) resolve();
    else setTimeout(ask, 50);
  };
  await isTrue;
  const closed = new Promise((resolve) => socket.onclose = resolve);
  socket.close();
  await closed;
}

async function type(profile: string, keys: string): Promise<void> {
  const socket = new WebSocket(await addressOfPage(profile));
  await new Promise((resolve) => socket.onopen = resolve);
  for (const text of keys) {
    const key = text === "\r"
      ? { key: "Enter", windowsVirtualKeyCode: 13 }
      : { key: text };
    const params = { type: "keyDown", text, ...key };
    socket.send(
      JSON.stringify({ id: 1, method: "Input.dispatchKeyEvent", params }),
    );
    await new Promise((resolve) => socket.onmessage = resolve);
  }
  const closed = new Promise((resolve) => socket.onclose = resolve);
  socket.close();
  await closed;
}

async function picture(profile: string, width = 0): Promise<Uint8Array> {
  const socket = new WebSocket(await addressOfPage(profile));
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const send = (id: number, method: string, params: object): void =>
    socket.send(JSON.stringify({ id, method, params }));
  // A window cannot be as narrow as a phone. A width of 0 keeps that of the window.
  const metrics = { width, height: 0, deviceScaleFactor: 0, mobile: false };
  socket.onopen = () => send(1, "Emulation.setDeviceMetricsOverride", metrics);
  socket.onmessage = ({ data }) => {
    if (JSON.parse(data).id !== 1) return resolve(data);
    send(2, "Page.captureScreenshot", { captureBeyondViewport: true });
  };
  socket.onerror = reject;
  const answer = await promise.finally(() => socket.close());
  return Uint8Array.fromBase64(JSON.parse(answer).result.data);
}

async function addressOfPage(profile: string): Promise<string> {
  for (;;) {
    try {
      const file = await Deno.readTextFile(`${profile}/DevToolsActivePort`);
      const [port] = file.split("\n");
      const response = await fetch(`http://127.0.0.1:${port}/json`);
      const pages: readonly Record<string, string>[] = await response.json();
      const page = pages.find(({ type }) => type === "page");
      if (page?.webSocketDebuggerUrl) return page.webSocketDebuggerUrl;
    } catch {
      // The browser is starting.
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

function killQuietly(child: Deno.ChildProcess): void {
  try {
    child.kill("SIGKILL");
  } catch {
    // The process has ended.
  }
}

function isFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}
