/**
 * The control plane of Kubernetes in a network namespace: etcd, the API server and the controllers. It has no kubelet,
 * so its pods are only objects.
 */
import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { ROOT } from "../../../tools/members.ts";
import { Networks } from "../../harness/networks.ts";
import {
  type Command,
  Daemon,
  execute,
  untilPasses,
  variableOf,
} from "../_daemons.ts";
import type { Container, Plan, Storage } from "./_plan.ts";

const BIN = variableOf("deploy", "ORCHESTRATORS_BIN");
const API = "https://127.0.0.1:6443";
const DATABASE = { host: "db", user: "shop", password: "password" };

const Strings = z.record(z.string(), z.string());
const Probe = z.object({
  httpGet: z.object({ path: z.string(), port: z.string() }),
});
const Variable = z.union([
  z.object({ name: z.string(), value: z.string() }),
  z.object({
    name: z.string(),
    valueFrom: z.object({
      fieldRef: z.object({ fieldPath: z.literal("metadata.name") }),
    }),
  }),
]);
const Pod = z.object({
  metadata: z.object({ name: z.string(), labels: Strings }),
  spec: z.object({
    securityContext: z.object({ runAsUser: z.int(), runAsGroup: z.int() }),
    containers: z.tuple([z.object({
      env: z.array(Variable).default([]),
      envFrom: z.tuple([
        z.object({ secretRef: z.object({ name: z.string() }) }),
      ]),
      ports: z.array(z.object({ name: z.string(), containerPort: z.int() })),
      volumeMounts: z.array(z.object({ mountPath: z.string() })).max(1)
        .default([]),
      securityContext: z.object({ readOnlyRootFilesystem: z.literal(true) }),
      startupProbe: Probe,
      livenessProbe: Probe,
      readinessProbe: Probe,
    })]),
  }),
});
const Service = z.object({
  metadata: z.object({ name: z.string() }),
  spec: z.object({
    selector: Strings,
    publishNotReadyAddresses: z.boolean().default(false),
    ports: z.tuple([z.object({ targetPort: z.union([z.string(), z.int()]) })]),
  }),
});
const Secret = z.object({ data: Strings });

/** A control plane with a namespace for each storage. Disposing stops it. */
export class Kubernetes implements AsyncDisposable {
  readonly #stack = new AsyncDisposableStack();
  readonly #folder = Deno.makeTempDirSync();
  #host: Command = [];

  static async start(): Promise<Kubernetes> {
    await using stack = new AsyncDisposableStack();
    const cluster = stack.use(new Kubernetes());
    await cluster.#start();
    stack.move();
    return cluster;
  }

  /**
   * Runs the commands in the first comment of a manifest, in a namespace that admits only pods of the standard
   * "restricted". Returns the pods that the controllers create.
   */
  async apply(storage: Storage): Promise<Plan> {
    await this.#kubectl("create", "namespace", storage);
    const standard = "pod-security.kubernetes.io/enforce=restricted";
    await this.#kubectl("label", "namespace", storage, standard);
    const use = ["set-context", "--current", "--namespace", storage];
    await this.#kubectl("config", ...use);

    const file = new URL(`examples/deploy/${storage}/kubernetes.yaml`, ROOT);
    const lines = (await Deno.readTextFile(file)).match(/(?<=^# {3}).*/gm);
    assert(lines, "The file does not say how to apply it");
    const { host, user, password } = DATABASE;
    await execute([...this.#host, "sh", "-ec", lines.join("\n")], {
      cwd: fileURLToPath(new URL(".", file)),
      env: {
        ...this.#env,
        DATABASE_URL: `postgres://${user}:${password}@${host}/${user}`,
      },
    });

    const pods = await untilPasses(async () => {
      const pods = await this.#list("pods", Pod);
      assertEquals(pods.length, 3, await this.#kubectl("get", "events"));
      return pods;
    });
    return {
      containers: await Promise.all(pods.map((pod) => this.#containerOf(pod))),
      database: storage === "postgres" ? DATABASE : undefined,
    };
  }

  /** Reports all pods of the last manifest as ready, as a kubelet would. Resolves to their names once the budget allows a disruption. */
  async markReady(): Promise<string[]> {
    const names = (await this.#list("pods", Pod))
      .map(({ metadata }) => metadata.name);
    const conditions = [{ type: "Ready", status: "True" }];
    const patch = JSON.stringify({ status: { phase: "Running", conditions } });
    for (const name of names) {
      await this.#kubectl(
        "patch",
        "pod",
        name,
        "--subresource=status",
        "-p",
        patch,
      );
    }
    await this.#kubectl(
      ...["wait", "poddisruptionbudget", "--all", "--timeout=3m"],
      `--for=jsonpath={.status.currentHealthy}=${names.length}`,
    );
    return names;
  }

  /** Evicts a pod, as `kubectl drain` does. */
  async evict(namespace: Storage, name: string): Promise<void> {
    const body = {
      apiVersion: "policy/v1",
      kind: "Eviction",
      metadata: { name },
    };
    await Deno.writeTextFile(`${this.#folder}/eviction`, JSON.stringify(body));
    const path = `/api/v1/namespaces/${namespace}/pods/${name}/eviction`;
    await this.#kubectl("create", "--raw", path, "-f", "eviction");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }

  async #start(): Promise<void> {
    const cwd = this.#folder;
    this.#stack.defer(() => Deno.remove(cwd, { recursive: true }));
    const hosts = [{ name: "control", networks: [] }];
    this.#host = this.#stack.use(await Networks.make(hosts)).on("control");
    const start = (...command: Command): Daemon =>
      this.#stack.use(
        new Daemon([...this.#host, ...command], { cwd, env: this.#env }),
      );

    const token = crypto.randomUUID();
    await Deno.writeTextFile(`${cwd}/tokens`, `${token},test,1,system:masters`);
    await execute(["openssl", "genrsa", "-out", "key.pem", "2048"], { cwd });
    await Deno.writeTextFile(
      this.#env.KUBECONFIG,
      JSON.stringify({
        clusters: [{
          name: "test",
          cluster: { server: API, "certificate-authority": "apiserver.crt" },
        }],
        users: [{ name: "test", user: { token } }],
        contexts: [{
          name: "test",
          context: { cluster: "test", user: "test" },
        }],
        "current-context": "test",
      }),
    );
    start("etcd", "--unsafe-no-fsync");
    await start(
      "kube-apiserver",
      "--etcd-servers=http://127.0.0.1:2379",
      "--bind-address=127.0.0.1",
      "--advertise-address=127.0.0.1",
      "--endpoint-reconciler-type=none",
      "--cert-dir=.",
      "--token-auth-file=tokens",
      `--service-account-issuer=${API}`,
      "--service-account-key-file=key.pem",
      "--service-account-signing-key-file=key.pem",
    ).until(() => this.#kubectl("get", "--raw", "/readyz"));
    await start(
      "kube-controller-manager",
      `--kubeconfig=${this.#env.KUBECONFIG}`,
      "--controllers=deployment,replicaset,statefulset,disruption,serviceaccount",
      "--leader-elect=false",
      "--secure-port=0",
    ).until(() => this.#kubectl("get", "serviceaccount", "default"));
  }

  async #containerOf(
    { metadata, spec }: z.infer<typeof Pod>,
  ): Promise<Container> {
    const [container] = spec.containers;
    const portOf = (name: string | number): number => {
      const port = container.ports.find((port) => port.name === name);
      assert(port, `The pod has no port "${name}"`);
      return port.containerPort;
    };
    const commandOf = ({ httpGet }: z.infer<typeof Probe>): Command => [
      ...["curl", "-fsS", "--noproxy", "*"],
      `http://127.0.0.1:${portOf(httpGet.port)}${httpGet.path}`,
    ];
    const services = (await this.#list("services", Service))
      .filter(({ spec }) =>
        Object.entries(spec.selector)
          .every(([key, value]) => metadata.labels[key] === value)
      );
    const web = services.find(({ metadata }) => metadata.name === "shop");
    assert(web, 'The Service "shop" does not select the pod');
    const secret = container.envFrom[0].secretRef.name;
    const { data } = Secret.parse(
      JSON.parse(await this.#kubectl("get", "secret", secret, "-o", "json")),
    );
    const { runAsUser, runAsGroup } = spec.securityContext;
    return {
      // Other services lead to a pod only once it is ready.
      names: services.filter(({ spec }) => spec.publishNotReadyAddresses)
        .map(({ metadata }) => metadata.name),
      env: Object.fromEntries([
        ...Object.entries(data).map(([name, value]) => [name, atob(value)]),
        ...container.env.map((it) => [
          it.name,
          "value" in it ? it.value : metadata.name,
        ]),
      ]),
      user: `${runAsUser}:${runAsGroup}`,
      volume: container.volumeMounts[0]?.mountPath,
      port: portOf(web.spec.ports[0].targetPort),
      readiness: commandOf(container.readinessProbe),
      liveness: [container.startupProbe, container.livenessProbe].map(
        commandOf,
      ),
    };
  }

  get #env(): { PATH: string; HOME: string; KUBECONFIG: string } {
    const PATH = `${BIN}:${Deno.env.get("PATH")}`;
    return { PATH, HOME: this.#folder, KUBECONFIG: `${this.#folder}/config` };
  }

  #kubectl(...args: string[]): Promise<string> {
    const setting = { cwd: this.#folder, env: this.#env };
    return execute([...this.#host, "kubectl", ...args], setting);
  }

  async #list<T>(kind: string, item: z.ZodType<T>): Promise<T[]> {
    const json = await this.#kubectl("get", kind, "-o", "json");
    return z.object({ items: z.array(item) }).parse(JSON.parse(json)).items;
  }
}
