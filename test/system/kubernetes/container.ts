import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import type { ContainerSpec, ProbeSpec } from './pod-types.ts';

/** One container's process and probes. Where a kubelet would restart it, this class reports a problem. */
export class Container {
  readonly #spec: ContainerSpec;
  readonly #address: string;
  readonly #process: ChildProcess;
  readonly #exited: Promise<unknown>;
  readonly #report: (problem: string) => void;
  #isStopping = false;
  /** Whether the startup probe has passed. */
  isStarted = false;
  isReady = false;

  constructor(
    spec: ContainerSpec,
    address: string,
    [file = '', ...args]: readonly string[],
    log: number,
    report: (problem: string) => void,
  ) {
    this.#spec = spec;
    this.#address = address;
    this.#report = report;
    this.#process = spawn(file, args, { stdio: ['ignore', log, log] });
    this.#exited = once(this.#process, 'exit').then(([code]) => {
      if (!this.#isStopping || Number(code) > 0) report(`exited with code ${String(code)}`);
      this.isReady = false;
    });
    void this.#runProbes();
  }

  /** Runs the preStop hook, sends SIGTERM, and waits for the exit. */
  async stop(graceSeconds: number): Promise<void> {
    const overdue = setTimeout(() => {
      this.#report('did not stop within its grace period');
      void this.kill();
    }, graceSeconds * 1000);
    await pause((this.#spec.lifecycle?.preStop.sleep.seconds ?? 0) * 1000);
    this.#isStopping = true;
    this.#process.kill('SIGTERM');
    await this.#exited;
    clearTimeout(overdue);
  }

  async kill(): Promise<void> {
    this.#isStopping = true;
    this.#process.kill('SIGKILL');
    await this.#exited;
  }

  async #runProbes(): Promise<void> {
    const { startupProbe, livenessProbe, readinessProbe } = this.#spec;
    for await (const passes of this.#probe(startupProbe)) {
      if (passes) break;
      this.#report('failed its startup probe');
    }
    this.isStarted = true;
    void (async () => {
      for await (const passes of this.#probe(readinessProbe)) this.isReady = passes;
    })();
    for await (const passes of this.#probe(livenessProbe)) {
      if (!passes) this.#report('failed its liveness probe');
    }
  }

  /** Yields true after each success, and false when the failures reach the threshold. */
  async *#probe(probe: ProbeSpec | undefined): AsyncGenerator<boolean> {
    if (probe === undefined) {
      yield true;
      return;
    }
    let failures = 0;
    while (!this.#isStopping) {
      if (await this.#request(probe)) {
        failures = 0;
        yield true;
      } else {
        failures++;
        if (failures === probe.failureThreshold) yield false;
      }
      await pause(probe.periodSeconds * 1000);
    }
  }

  /** Like a kubelet, it uses plain HTTP and the pod's address as the Host header. */
  #request({ httpGet: { path, port }, timeoutSeconds }: ProbeSpec): Promise<boolean> {
    const number = this.#spec.ports?.find(({ name }) => name === port)?.containerPort ?? port;
    const options = { agent: false, signal: AbortSignal.timeout(timeoutSeconds * 1000) };
    return new Promise((resolve) => {
      get(`http://${this.#address}:${number}${path}`, options, (response) =>
        resolve(response.resume().statusCode === 200),
      ).on('error', () => resolve(false));
    });
  }
}
