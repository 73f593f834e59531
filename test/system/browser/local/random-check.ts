/**
 * Random writes and faults on three devices with two tabs each. The seed fixes the choices of each writer and of
 * each source of faults. It does not fix their timing, so a replay may need several attempts.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { Random } from '../../../../src/model/base/random.ts';
import { eventually } from '../../../tools/eventually.ts';
import type { Device, Tab } from './device.ts';
import type { OfflineFixture } from './offline-fixture.ts';
import { PATIENT, type SecureCluster, type SecurePeer } from './secure-cluster.ts';
import {
  checkHistory,
  countMark,
  type FinishedWrite,
  INITIAL_VALUES,
  WRITE_KINDS,
  type WritePlan,
} from './workload.ts';

export const DEVICE_FAULTS = [
  'lost reply',
  'offline',
  'one peer',
  'reload',
  'killed tab',
  'tab switch',
] as const;
export const PEER_FAULTS = ['partition', 'killed leader', 'paused peer', 'expired cursor'] as const;
type DeviceFault = (typeof DEVICE_FAULTS)[number];
type PeerFault = (typeof PEER_FAULTS)[number];

export interface CheckOptions {
  readonly seed: number;
  readonly bucket: string;
  /** No fault starts later than this. At least one fault of each list happens. */
  readonly durationMs: number;
  readonly deviceFaults: readonly DeviceFault[];
  readonly peerFaults: readonly PeerFault[];
  /** How long a fault waits for a write to reach a peer, which another fault may prevent. */
  readonly maxWaitMs: number;
}

export interface CheckResult {
  readonly violations: readonly string[];
  readonly appliedCount: number;
}

/** A device with its open tabs. */
interface Client {
  readonly device: Device;
  readonly tabs: [Tab, Tab];
  /** Settles when the last fault of this device has ended. One fault would undo another. */
  faults: Promise<unknown>;
  /** Whether its random writes are suspended. */
  isIdle: boolean;
}

interface StartedWrite extends WritePlan {
  /** Absent if the tab ended before it acknowledged the write. */
  readonly id?: string;
  readonly key?: string | undefined;
}

const DEVICE_COUNT = 3;
const WRITE_PAUSE_MS = 150;
const DEVICE_FAULT_PAUSE_MS = 1500;
const PEER_FAULT_PAUSE_MS = 3000;
const OUTAGE_MS = 1500;
const TOKEN_TTL_MS = 15_000;

const pick = <T>(random: Random, items: readonly T[]): T => random.pick(items) as T;

export class RandomCheck {
  readonly #fixture: OfflineFixture;
  readonly #cluster: SecureCluster;
  readonly #options: CheckOptions;
  readonly #user: string;
  readonly #clients: Client[] = [];
  readonly #writes: StartedWrite[] = [];
  readonly #faultCounts: Record<string, number> = {};
  #writeCount = 0;
  #isWriting = true;

  constructor(fixture: OfflineFixture, options: CheckOptions) {
    this.#fixture = fixture;
    this.#cluster = fixture.cluster;
    this.#options = options;
    this.#user = `seed${options.seed}`;
  }

  /** Prints the seed and a summary, and closes the devices. */
  async run(): Promise<CheckResult> {
    await this.#setUp();
    await this.#writeUnderFaults();
    await this.#cluster.heal();
    for (const { device } of this.#clients) device.goOnline();
    const divergence = await eventually('all copies are equal', () => this.#hasConverged(), PATIENT).then(
      () => [],
      (error: unknown) => [`divergence: ${String(error)}`],
    );
    const writes = await this.#listFinishedWrites();
    const values = await this.#cluster.peers[0].readValues(this.#user, this.#options.bucket);
    const falseLosses = await this.#listFalseLosses();
    const pageErrors = new Set(await this.#fixture.closeDevices());
    const violations = [...divergence, ...falseLosses, ...pageErrors, ...checkHistory(writes, values)];
    const count = (outcome: string): number => writes.filter((write) => write.outcome === outcome).length;
    process.stdout.write(
      `RUMEUR_SEED=${this.#options.seed}: ${count('applied')} writes applied, ${count('rejected')} rejected, ` +
        `${violations.length} violations, faults ${JSON.stringify(this.#faultCounts)}\n`,
    );
    return { violations, appliedCount: count('applied') };
  }

  async #setUp(): Promise<void> {
    const entries = Object.entries(INITIAL_VALUES).map(
      ([key, value]) => [`${this.#user}/${key}`, value] as const,
    );
    await this.#cluster.admin.setMany(entries, { bucket: this.#options.bucket });
    for (let i = 0; i < DEVICE_COUNT; i++) {
      const device = await this.#fixture.addDevice(this.#user);
      device.login.ttlMs = TOKEN_TTL_MS;
      const tabs: [Tab, Tab] = [await device.loadTab(), await device.loadTab()];
      for (const tab of tabs) await this.#startTab(tab);
      this.#clients.push({ device, tabs, faults: Promise.resolve(), isIdle: false });
    }
  }

  async #startTab(tab: Tab): Promise<void> {
    await tab.open({ bucket: this.#options.bucket });
    await tab.waitUntil('the tab has the data', ({ values }) => 'marks' in values);
    await tab.call('checkScreens');
  }

  async #writeUnderFaults(): Promise<void> {
    const { seed, deviceFaults, peerFaults } = this.#options;
    const seeds = Random.fromNumber(seed);
    const fork = (): Random => Random.fromNumber(seeds.uint32());
    const writers = this.#clients.flatMap((client) =>
      ([0, 1] as const).map((slot) => this.#keepWriting(client, slot, fork())),
    );
    const injectors = this.#clients.map((client) =>
      this.#keepInjecting(deviceFaults, DEVICE_FAULT_PAUSE_MS, fork(), (fault, random) =>
        this.#withClients([client], () => this.#injectAtDevice(fault, client, random)),
      ),
    );
    injectors.push(
      this.#keepInjecting(peerFaults, PEER_FAULT_PAUSE_MS, fork(), (fault, random) =>
        this.#injectAtPeers(fault, random),
      ),
    );
    try {
      await Promise.all(injectors);
    } finally {
      this.#isWriting = false;
      await Promise.all(writers);
    }
  }

  async #keepWriting(client: Client, slot: 0 | 1, random: Random): Promise<void> {
    while (this.#isWriting) {
      const kind = pick(random, WRITE_KINDS);
      const choice = random.float();
      if (!client.isIdle) await this.#write(client.tabs[slot], kind, choice);
      await sleep(random.jitter(WRITE_PAUSE_MS));
    }
  }

  /** Returns the name of the write. */
  async #write(tab: Tab, kind: WritePlan['kind'], choice = 0): Promise<string> {
    this.#writeCount++;
    const plan = { kind, choice, name: `w${this.#writeCount}` };
    try {
      const saved = await tab.call('writePlanned', plan);
      if (saved) this.#writes.push({ ...plan, id: saved.id, key: saved.keys[0] });
    } catch (error) {
      // Only the end of a tab may interrupt a write, and that error has no code.
      if ((error as { code?: string }).code !== undefined) throw error;
      this.#writes.push(plan);
    }
    return plan.name;
  }

  /** Each round has every fault once, in a random order. */
  async #keepInjecting<Fault extends string>(
    faults: readonly Fault[],
    pauseMs: number,
    random: Random,
    inject: (fault: Fault, random: Random) => Promise<void>,
  ): Promise<void> {
    const end = performance.now() + this.#options.durationMs;
    const round = [...faults];
    while (round.length > 0) {
      random.shuffle(round);
      for (const fault of round) {
        await inject(fault, random);
        this.#faultCounts[fault] = (this.#faultCounts[fault] ?? 0) + 1;
        await sleep(random.jitter(pauseMs));
        if (performance.now() > end) return;
      }
    }
  }

  /** Runs a fault after the earlier faults of these devices, and before their later ones. */
  #withClients(clients: readonly Client[], inject: () => Promise<void>): Promise<void> {
    const ended = Promise.all(clients.map(({ faults }) => faults)).then(inject);
    for (const client of clients) client.faults = ended;
    return ended;
  }

  async #injectAtDevice(fault: DeviceFault, client: Client, random: Random): Promise<void> {
    const { device, tabs } = client;
    const slot = pick(random, [0, 1] as const);
    switch (fault) {
      case 'lost reply':
        return this.#loseReply(client);
      case 'offline':
        device.goOffline();
        await sleep(random.jitter(OUTAGE_MS));
        device.goOnline();
        return;
      case 'one peer':
        device.reachOnly([pick(random, this.#cluster.peers)]);
        return;
      case 'reload':
        await tabs[slot].page.reload();
        return this.#startTab(tabs[slot]);
      case 'killed tab':
        await tabs[slot].crash();
        tabs[slot] = await device.loadTab();
        return this.#startTab(tabs[slot]);
      case 'tab switch':
        await tabs[slot].call('show');
    }
  }

  /** Holds the replies until the peers have applied an upload of this device, and then discards them. */
  async #loseReply(client: Client): Promise<void> {
    const { device, tabs } = client;
    // A device sends one upload at a time. If its queue is empty, the upload that loses its reply has the mark.
    client.isIdle = true;
    await this.#waitAtMost(async () => {
      const { status, pending } = await tabs[0].getState();
      return status === 'live' && pending === 0;
    });
    device.holdReplies();
    await this.#writeMark(tabs[0], this.#cluster.peers[0]);
    client.isIdle = false;
    device.goOffline();
    device.goOnline();
  }

  async #injectAtPeers(fault: PeerFault, random: Random): Promise<void> {
    const peer = pick(random, this.#cluster.peers);
    const client = pick(random, this.#clients);
    switch (fault) {
      case 'partition':
        await this.#withClients(this.#clients, () => this.#partition(peer, client));
        break;
      case 'killed leader':
        await (await this.#cluster.findPeer('leader')).kill();
        await sleep(random.jitter(OUTAGE_MS));
        break;
      case 'paused peer':
        process.kill(peer.process.pid as number, 'SIGSTOP');
        await sleep(random.jitter(2 * OUTAGE_MS));
        process.kill(peer.process.pid as number, 'SIGCONT');
        break;
      case 'expired cursor':
        await this.#withClients([client], async () => {
          client.device.goOffline();
          await this.#cluster.expireCursors();
          client.device.goOnline();
        });
    }
    await this.#cluster.heal();
  }

  /** Cuts off one peer with one device. It lasts until both sides have accepted a write of one key, if they do. */
  async #partition(minority: SecurePeer, cutOff: Client): Promise<void> {
    const majority = this.#cluster.peers.filter((peer) => peer !== minority);
    minority.isolate();
    const writes = this.#clients.map((client) => {
      const side = client === cutOff ? [minority] : majority;
      client.device.reachOnly(side);
      return this.#writeMark(client.tabs[0], side[0] as SecurePeer);
    });
    await Promise.all(writes);
    for (const { device } of this.#clients) device.goOnline();
  }

  /** Writes a mark, and waits until the peer has it or the time is up. */
  async #writeMark(tab: Tab, peer: SecurePeer): Promise<void> {
    const name = await this.#write(tab, 'mark');
    const hasMark = async (): Promise<boolean> =>
      countMark(await peer.readValues(this.#user, this.#options.bucket), name) > 0;
    await this.#waitAtMost(hasMark);
  }

  async #waitAtMost(probe: () => Promise<boolean>): Promise<void> {
    const withinMs = this.#options.maxWaitMs;
    const reached = eventually('a fault can go on', probe, { withinMs, everyMs: 50 });
    // A stalled peer can also stall the probe.
    await Promise.race([reached.catch(() => undefined), sleep(withinMs, undefined, { ref: false })]);
  }

  /** @throws if a tab is not in sync */
  async #hasConverged(): Promise<boolean> {
    const { bucket } = this.#options;
    const states = await Promise.all(this.#clients.flatMap(({ tabs }) => tabs.map((tab) => tab.getState())));
    const busy = states.find(({ status, pending }) => status !== 'live' || pending > 0);
    if (busy) throw new Error(`a tab is ${busy.status} with ${busy.pending} writes: ${busy.error?.message}`);
    const atPeers = await Promise.all(this.#cluster.peers.map((peer) => peer.readValues(this.#user, bucket)));
    const copies = [...atPeers, ...states.map(({ values }) => values)];
    // `isDeepStrictEqual` would compare prototypes, which differ between the realms of Jest.
    return copies.every((copy) => isDeepStrictEqual(structuredClone(copy), structuredClone(copies[0])));
  }

  /** No fault of this check loses confirmed data or evicts a storage. */
  async #listFalseLosses(): Promise<string[]> {
    const states = await Promise.all(this.#clients.flatMap(({ tabs }) => tabs.map((tab) => tab.getState())));
    const rejected = states.flatMap((state) => state.rejected);
    const losses = rejected.filter(({ code }) => code === 'LOST' || code === 'EVICTED');
    return losses.map(({ code, key }) => `false loss: ${code} ${key}`);
  }

  async #listFinishedWrites(): Promise<FinishedWrite[]> {
    const states = await Promise.all(this.#clients.map(({ tabs }) => tabs[0].getState()));
    const rejectedIds = new Set(states.flatMap(({ rejected }) => rejected.map(({ id }) => id)));
    return this.#writes.map(({ id, key, ...plan }) => {
      if (id === undefined) return { ...plan, key, outcome: 'unknown' };
      return { ...plan, key, outcome: rejectedIds.has(id) ? 'rejected' : 'applied' };
    });
  }
}
