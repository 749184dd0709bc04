/** nginx as a load balancer, with the settings that the manual names. */

const PATH = "/usr/sbin/nginx";

/** The directive that lets the gateway recognize its own pages on plain HTTP. */
export const PASS_HOST = "proxy_set_header Host $http_host;";

/** `true` if nginx is installed. */
export const hasNginx: boolean = await Deno.stat(PATH).then(
  () => true,
  () => false,
);

/**
 * Starts nginx on a port, in front of some hosts with their ports. Resolves once it accepts connections.
 *
 * @param path The path of `proxy_pass`. With one, nginx decodes and normalizes the paths of requests.
 * @param settings The other directives of the location.
 */
export async function startNginx(
  port: number,
  hosts: readonly string[],
  path = "",
  settings = PASS_HOST,
): Promise<AsyncDisposable> {
  const folder = await Deno.makeTempDir({ prefix: "devts_nginx_" });
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((name) => `${name}_temp_path ${folder}/${name};`);
  await Deno.writeTextFile(
    `${folder}/nginx.conf`,
    `daemon off; master_process off; pid ${folder}/pid; error_log stderr emerg;
    events {}
    http {
      access_log off; ${paths.join(" ")}
      upstream app { ${
        hosts.map((host) => `server ${host} fail_timeout=1s;`).join(" ")
      } }
      server { listen 127.0.0.1:${port}; location / { ${settings} proxy_pass http://app${path}; } }
    }`,
  );
  const args = ["-e", "stderr", "-c", `${folder}/nginx.conf`];
  const child = new Deno.Command(PATH, { args }).spawn();
  let hasExited = false;
  child.status.then(() => hasExited = true);
  const accepts = (): Promise<boolean> =>
    Deno.connect({ port }).then(
      (socket) => (socket.close(), true),
      () => false,
    );
  while (!await accepts()) {
    if (hasExited) throw new Error("nginx has exited");
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  return {
    async [Symbol.asyncDispose](): Promise<void> {
      child.kill("SIGKILL");
      await child.status;
      await Deno.remove(folder, { recursive: true });
    },
  };
}
