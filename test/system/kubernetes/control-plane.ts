/** A real Kubernetes control plane on loopback, without nodes. */
import { type ChildProcess, exec, spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, openSync, symlinkSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { delimiter, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { requireProgram } from '../../tools/programs.ts';

/** Call `start` first and `stop` last. All files, including the logs, are in `directory`. */
export class ControlPlane {
  readonly #directory: string;
  readonly #token = randomUUID();
  readonly #processes: ChildProcess[] = [];
  #server = '';

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Starts etcd and the API server. The namespace `default` then enforces the `restricted` level. */
  async start(): Promise<void> {
    const [clientPort, peerPort, port] = await findFreePorts(3);
    const etcd = `http://127.0.0.1:${clientPort}`;
    const etcdPeer = `http://127.0.0.1:${peerPort}`;
    this.#server = `https://127.0.0.1:${port}`;
    this.#writeFiles();
    this.#spawn(
      'etcd',
      `--data-dir=etcd --unsafe-no-fsync --listen-peer-urls=${etcdPeer}
      --listen-client-urls=${etcd} --advertise-client-urls=${etcd}`,
    );
    this.#spawn(
      'kube-apiserver',
      `--etcd-servers=${etcd} --bind-address=127.0.0.1 --secure-port=${port} --cert-dir=certificates
      --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --service-cluster-ip-range=10.0.0.0/24
      --token-auth-file=tokens.csv --disable-admission-plugins=ServiceAccount --service-account-issuer=test
      --service-account-key-file=signing.pem --service-account-signing-key-file=signing.pem`,
    );
    const isReady = async () => (await this.call('/readyz')) && this.call('/api/v1/namespaces/default');
    await eventually('the API server is ready', isReady, { withinMs: 120_000, everyMs: 250 });
    await this.run(
      'kubectl label namespace default pod-security.kubernetes.io/enforce=restricted ' +
        'pod-security.kubernetes.io/warn=restricted',
    );
  }

  /** Defines the ServiceMonitor type without a schema, in place of the Prometheus Operator. */
  async defineServiceMonitors(): Promise<void> {
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
    const group = 'monitoring.coreos.com';
    const plural = 'servicemonitors';
    await this.call('/apis/apiextensions.k8s.io/v1/customresourcedefinitions', 'POST', {
      metadata: { name: `${plural}.${group}` },
      spec: {
        group,
        scope: 'Namespaced',
        names: { plural, kind: 'ServiceMonitor' },
        versions: [{ name: 'v1', served: true, storage: true, schema }],
      },
    });
    await eventually('kubectl knows ServiceMonitors', () => this.run(`kubectl get ${plural}`), {
      everyMs: 250,
    });
  }

  /** Starts the controllers that create, replace and delete pods, and that list them in Services. */
  startControllers(): void {
    this.#spawn(
      'kube-controller-manager',
      `--kubeconfig=kubeconfig --leader-elect=false --secure-port=0
      --controllers=statefulset,deployment,replicaset,endpointslice,pvc-protection,garbagecollector`,
    );
  }

  /** Runs a shell command in the repository, with `helm` and `kubectl` set up. Rejects if it fails. */
  run(command: string, variables: Record<string, string> = {}): Promise<{ stdout: string; stderr: string }> {
    const home = this.#directory;
    const PATH = `${join(home, 'bin')}${delimiter}${process.env['PATH'] ?? ''}`;
    const env = { ...variables, PATH, HOME: home, KUBECONFIG: join(home, 'kubeconfig') };
    return promisify(exec)(command, { cwd: ROOT, env });
  }

  /** Sends a request to the API server. Returns `undefined` for a missing object. */
  async call<T = unknown>(path: string, method = 'GET', body?: object): Promise<T | undefined> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': type };
    const sent = request(this.#server + path, { method, headers, rejectUnauthorized: false });
    const [response] = (await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage];
    const reply = await text(response);
    if (response.statusCode === 404) return undefined;
    if ((response.statusCode ?? 500) >= 300) throw new Error(`${method} ${path}: ${reply}`);
    return (reply.startsWith('{') ? JSON.parse(reply) : reply) as T;
  }

  /** Returns an object of the namespace `default`, such as `secrets/rumeur`. */
  async get<T>(path: string, group = 'api/v1'): Promise<T> {
    const found = await this.call<T>(`/${group}/namespaces/default/${path}`);
    if (found === undefined) throw new Error(`${path} does not exist`);
    return found;
  }

  async stop(): Promise<void> {
    const running = this.#processes.filter((child) => child.kill('SIGKILL'));
    await Promise.all(running.map((child) => once(child, 'exit')));
  }

  #writeFiles(): void {
    const write = (name: string, content: string | Buffer): void =>
      writeFileSync(join(this.#directory, name), content, { mode: 0o700 });
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    write('signing.pem', privateKey.export({ type: 'sec1', format: 'pem' }));
    write('tokens.csv', `${this.#token},admin,admin,system:masters\n`);
    const kubeconfig = {
      clusters: [{ name: 'test', cluster: { server: this.#server, 'insecure-skip-tls-verify': true } }],
      users: [{ name: 'test', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    };
    write('kubeconfig', JSON.stringify(kubeconfig));
    mkdirSync(join(this.#directory, 'bin'));
    symlinkSync(requireProgram('helm'), join(this.#directory, 'bin/helm'));
    // `kubectl exec <pod> -- <command>` runs the script that kubelet.ts writes for the pod's first container.
    write(
      'bin/kubectl',
      `#!/bin/sh
      if [ "$1" = exec ]; then pod=$2; shift 3; exec "$HOME/exec-$pod" "$@"; fi
      exec '${requireProgram('kubectl')}' "$@"`,
    );
  }

  #spawn(program: Parameters<typeof requireProgram>[0], flags: string): void {
    const log = openSync(join(this.#directory, `${program}.log`), 'w');
    this.#processes.push(
      spawn(requireProgram(program), flags.split(/\s+/), {
        cwd: this.#directory,
        stdio: ['ignore', log, log],
      }),
    );
  }
}
