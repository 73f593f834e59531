/**
 * Replaces the scheduler, the kubelet and the DNS add-on. It runs each pod of the namespace `default` as
 * processes, with the command, environment, volumes and probes of the pod's spec. The real controllers decide
 * which pods exist, and which of them each Service lists.
 */
import { execFileSync } from 'node:child_process';
import {
  chownSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ROOT } from '../../tools/markdown.ts';
import { CONTAINER_PATH, createBaseRoot, writeEnterScript } from './container-root.ts';
import { Container } from './container.ts';
import type { ControlPlane } from './control-plane.ts';
import type { PodAddress, PodNetwork } from './pod-network.ts';
import type { ContainerSpec, EndpointSlice, Pod, Volume } from './pod-types.ts';

const PODS = '/api/v1/namespaces/default/pods';
const POLL_MS = 250;
const IMAGE_ENV = /^ENV (.*)$/m.exec(readFileSync(join(ROOT, 'deploy/Dockerfile'), 'utf8'))?.[1] ?? '';

export class Kubelet {
  readonly #directory: string;
  readonly #root: string;
  readonly #plane: ControlPlane;
  readonly #network: PodNetwork;
  /** The pods that the API server listed last, and the task that runs each pod, by uid. */
  #listed = new Map<string, Pod>();
  readonly #tasks = new Map<string, Promise<void>>();
  #loop: Promise<void> | undefined;
  #isStopped = false;
  /** Crashes, failed probes and errors of this class. A healthy run has none. */
  readonly problems: string[] = [];

  /** @param programs the JavaScript source of each image other than `rumeur`, by the image's name */
  constructor(directory: string, plane: ControlPlane, network: PodNetwork, programs: Record<string, string>) {
    this.#directory = directory;
    this.#plane = plane;
    this.#network = network;
    const root = join(directory, 'root');
    this.#root = root;
    createBaseRoot(root);
    writeFileSync(join(root, 'etc/resolv.conf'), network.resolvConf);
    writeFileSync(join(root, 'etc/hosts'), '127.0.0.1 localhost\n');
    writeFileSync(join(root, 'usr/bin/rumeur'), '#!/bin/sh\nexec node /rumeur/cli.js "$@"', { mode: 0o755 });
    mkdirSync(join(root, 'app/node_modules'), { recursive: true });
    symlinkSync('/rumeur', join(root, 'app/node_modules/rumeur'));
    for (const [name, source] of Object.entries(programs)) {
      writeFileSync(join(root, `app/${name}.mjs`), source);
    }
  }

  async start(): Promise<void> {
    await this.#plane.call('/api/v1/nodes', 'POST', { metadata: { name: 'node' } });
    this.#loop = this.#pollUntilStopped();
  }

  async #pollUntilStopped(): Promise<void> {
    while (!this.#isStopped) {
      await this.#poll();
      await pause(POLL_MS);
    }
  }

  /** Kills all pods. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#loop;
    this.#listed.clear();
    await Promise.all(this.#tasks.values());
  }

  /** Returns the output of all pods that have had this name. */
  readLog(pod: string): string {
    return readFileSync(join(this.#directory, `${pod}.log`), 'utf8');
  }

  async #poll(): Promise<void> {
    const { items: pods } = await this.#plane.get<{ items: Pod[] }>('pods');
    this.#listed = new Map(pods.map((pod) => [pod.metadata.uid, pod]));
    for (const [uid, pod] of this.#listed) {
      const report = (error: unknown): void => void this.problems.push(String(error));
      if (!this.#tasks.has(uid)) this.#tasks.set(uid, this.#runPod(pod).catch(report));
    }
    // The name of a Service with a cluster IP resolves to its ready pods too, which replaces kube-proxy.
    const slices = await this.#plane.get<{ items: EndpointSlice[] }>(
      'endpointslices',
      'apis/discovery.k8s.io/v1',
    );
    const records = slices.items.flatMap(({ metadata, endpoints }) => {
      const service = `${metadata.labels['kubernetes.io/service-name']}.default.svc.cluster.local`;
      return (endpoints ?? [])
        .filter(({ conditions }) => conditions.ready)
        .map(({ addresses, hostname }) => {
          const podName = hostname ? `${hostname}.${service}` : '';
          return `${addresses[0]} ${service} ${podName}`;
        });
    });
    this.#network.publish(records);
  }

  /** Runs a pod until it is deleted. A pod that is deleted by force is killed. */
  async #runPod(pod: Pod): Promise<void> {
    const { name, uid } = pod.metadata;
    const { initContainers: sidecars = [], containers, terminationGracePeriodSeconds } = pod.spec;
    const isWanted = () => this.#listed.has(uid) && !this.#listed.get(uid)?.metadata.deletionTimestamp;
    await this.#plane.call(`${PODS}/${name}/binding`, 'POST', {
      metadata: { name },
      target: { name: 'node' },
    });
    const place = this.#network.addPod();
    const waiting = [...sidecars, ...containers];
    const running: Container[] = [];
    try {
      let wasReady: boolean | undefined;
      while (isWanted()) {
        const isReady = waiting.length === 0 && running.every((container) => container.isReady);
        if (isReady !== wasReady) {
          wasReady = isReady;
          await this.#reportStatus(name, place.address, isReady);
        }
        const next = running.every((container) => container.isStarted) ? waiting.shift() : undefined;
        if (next) running.push(await this.#startContainer(pod, next, place));
        await pause(POLL_MS);
      }
      if (!this.#listed.has(uid)) return;
      for (const container of running.toReversed()) await container.stop(terminationGracePeriodSeconds);
      await this.#plane.call(`${PODS}/${name}?gracePeriodSeconds=0`, 'DELETE');
    } finally {
      await Promise.all(running.map((container) => container.kill()));
      place.release();
    }
  }

  async #reportStatus(name: string, ip: string, isReady: boolean): Promise<void> {
    const ready = { type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: new Date() };
    const status = { phase: 'Running', podIP: ip, podIPs: [{ ip }], conditions: [ready] };
    await this.#plane.call(`${PODS}/${name}/status`, 'PATCH', { status });
  }

  async #startContainer(pod: Pod, spec: ContainerSpec, { network, address }: PodAddress): Promise<Container> {
    const { name: hostname } = pod.metadata;
    const { runAsUser: uid, runAsGroup: gid } = pod.spec.securityContext;
    const mounts = [{ source: ROOT, target: '/rumeur', readOnly: true }];
    for (const { name, mountPath: target, readOnly = false } of spec.volumeMounts ?? []) {
      const volume = pod.spec.volumes?.find((candidate) => candidate.name === name) as Volume;
      mounts.push({ source: await this.#prepareVolume(pod, volume), target, readOnly });
    }
    // The name of the image, without its registry and tag.
    const image = /([\w-]+)(?::[^/]*)?$/.exec(spec.image)?.[1];
    // A container runtime always sets HOME, and the AWS SDK fails without it.
    const env = [`PATH=${CONTAINER_PATH}`, 'HOME=/', ...(image === 'rumeur' ? IMAGE_ENV.split(' ') : [])];
    env.push(...(await this.#resolveEnv(pod, spec)));
    const [firstSpec] = pod.spec.initContainers ?? pod.spec.containers;
    const isFirst = spec === firstSpec;
    const script = join(this.#directory, isFirst ? `exec-${hostname}` : `exec-${hostname}-${spec.name}`);
    const workingDir = spec.workingDir ?? '/';
    writeEnterScript(script, { root: this.#root, network, hostname, uid, gid, workingDir, env, mounts });
    const entrypoint = image === 'rumeur' ? ['rumeur'] : ['node', `/app/${image}.mjs`];
    const log = openSync(join(this.#directory, `${hostname}.log`), 'a');
    return new Container(spec, address, [script, ...entrypoint, ...(spec.args ?? [])], log, (problem) =>
      this.problems.push(`${hostname}/${spec.name} ${problem}:\n${this.readLog(hostname).slice(-1500)}`),
    );
  }

  async #resolveEnv(pod: Pod, { env = [], envFrom = [] }: ContainerSpec): Promise<string[]> {
    const variables: Record<string, string | undefined> = {};
    for (const { secretRef } of envFrom) Object.assign(variables, await this.#readSecret(secretRef.name));
    for (const { name, value = '', valueFrom } of env) {
      const { fieldRef, secretKeyRef } = valueFrom ?? {};
      if (fieldRef?.fieldPath === 'metadata.name') {
        variables[name] = pod.metadata.name;
      } else if (secretKeyRef) {
        const secret = await this.#readSecret(secretKeyRef.name);
        variables[name] = secret[secretKeyRef.key];
      } else {
        // Expand each `$(NAME)` that refers to an earlier variable.
        variables[name] = value.replace(/\$\((\w+)\)/g, (all, other: string) => variables[other] ?? all);
      }
    }
    return Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  }

  async #readSecret(name: string): Promise<Record<string, string>> {
    const { data } = await this.#plane.get<{ data: Record<string, string> }>(`secrets/${name}`);
    return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, atob(value)]));
  }

  /** Returns the volume's directory, with the ownership, permissions and symbolic links of a kubelet. */
  async #prepareVolume(pod: Pod, { name, persistentVolumeClaim: claim, projected }: Volume): Promise<string> {
    const { fsGroup } = pod.spec.securityContext;
    const owner = claim ? await this.#plane.get<Pod>(`persistentvolumeclaims/${claim.claimName}`) : pod;
    const path = join(this.#directory, 'volumes', `${owner.metadata.uid}-${name}`);
    // A new ext4 volume is not empty.
    if (!existsSync(path)) mkdirSync(join(path, claim ? 'lost+found' : ''), { recursive: true });
    if (!projected) execFileSync('sh', ['-ec', `chgrp -R ${fsGroup} .; chmod -R g+rwX .`], { cwd: path });
    for (const { configMap, secret } of projected?.sources ?? []) {
      const files = secret
        ? await this.#readSecret(secret.name)
        : (await this.#plane.get<{ data: Record<string, string> }>(`configmaps/${configMap?.name}`)).data;
      mkdirSync(join(path, '..data'), { recursive: true });
      for (const [file, content] of Object.entries(files)) {
        writeFileSync(join(path, '..data', file), content, { mode: projected?.defaultMode });
        chownSync(join(path, '..data', file), 0, fsGroup);
        symlinkSync(`..data/${file}`, join(path, file));
      }
    }
    return path;
  }
}
