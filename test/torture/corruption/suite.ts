import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../../src/model/base/random.ts';
import {
  type CaseResult,
  type SuiteContext,
  numbered,
  SEEDS_PER_RUN,
  type OpenSuite,
  type Suite,
  type Problem,
} from '../run/suite.ts';
import { copyStore } from '../tools/store.ts';
import { checkPeerData } from './check-data.ts';
import { PeerGroup } from './peer-group.ts';
import type { OpenResults, PeerData } from './peer-group-protocol.ts';
import { readStoreFiles, computeExpectedLoss } from './expected-loss.ts';
import { type CorruptionKind, CORRUPTION_KINDS, corruptStore } from './corrupt-store.ts';
import { hideModification, Template } from './template.ts';

const CHUNK = 20;
/** Peers must serve again and converge within this many milliseconds. */
const RECOVERY_MS = 10_000;
const POLL_MS = 20;

/** Corrupts bits, blocks and whole files, either before the peers start or while they run. */
export const corruption: Suite = {
  name: 'corruption',
  about:
    'Corrupts bits, blocks and whole files of one or three peers. Each peer must serve again, recover all data that is readable or held by a neighbour, report the corruption, and return no invented value',
  tools: [],
  count: 300,
  workers: 2,
  open: (context, count) => Promise.resolve(new CorruptionSuite(context, count)),
};

/** A peer group and its template data. */
interface Fixture {
  readonly peers: PeerGroup;
  readonly alone: Template;
  readonly three: Template;
}

/** The state of one case. */
interface CorruptionCase {
  readonly peers: PeerGroup;
  readonly template: Template;
  readonly directories: readonly string[];
  /** Number of peers to corrupt, each at a different position. */
  readonly corruptedCount: number;
  readonly kind: CorruptionKind;
  readonly random: Random;
  /** Descriptions of the corruptions. */
  readonly descriptions: string[];
  /** Keys whose latest record has been destroyed at every peer. */
  lostKeys: ReadonlySet<string>;
  /**
   * Whether the data loss looks the same as a torn tail (an incomplete last write to the log). If so, no peer
   * has to report the loss.
   */
  mayBeSilent: boolean;
  /** Whether a peer has logged that its store is corrupt. */
  isReported: boolean;
}

class CorruptionSuite implements OpenSuite {
  readonly chunk = CHUNK;
  readonly cases: readonly string[];
  readonly #context: SuiteContext;
  readonly #idle: Fixture[] = [];
  #fixtures = 0;

  constructor(context: SuiteContext, count: number) {
    this.#context = context;
    this.cases = numbered(count);
  }

  async *run(ids: readonly string[]): AsyncIterable<CaseResult> {
    const fixture = this.#idle.pop() ?? (await this.#prepare());
    try {
      for (const id of ids) yield await this.#case(id, fixture);
    } finally {
      this.#idle.push(fixture);
    }
  }

  async #prepare(): Promise<Fixture> {
    const peers = new PeerGroup();
    const folder = join(this.#context.folder, `template${++this.#fixtures}`);
    const alone = await Template.make(peers, 1, join(folder, 'alone'), RECOVERY_MS);
    return { peers, alone, three: await Template.make(peers, 3, join(folder, 'three'), RECOVERY_MS) };
  }

  async #case(id: string, { peers, alone, three }: Fixture): Promise<CaseResult> {
    const random = Random.fromNumber(this.#context.seed * SEEDS_PER_RUN + Number(id));
    const isAlone = random.float() < 0.5;
    const corruptedCount = !isAlone && random.float() < 0.3 ? 3 : 1;
    const kind = random.pick(CORRUPTION_KINDS) ?? 'bit';
    const isRunning = random.float() < 0.5;
    const folder = join(this.#context.folder, id);
    const template = isAlone ? alone : three;
    const directories = template.layOut(folder);
    const testCase: CorruptionCase = {
      peers,
      template,
      directories,
      corruptedCount,
      kind,
      random,
      descriptions: [],
      lostKeys: new Set<string>(),
      mayBeSilent: false,
      isReported: false,
    };
    const clusterScope = corruptedCount === 1 ? 'one of three' : 'three of three';
    const scope = isAlone ? 'alone' : clusterScope;
    const group = `${kind}, ${scope}, ${isRunning ? 'running' : 'at start'}`;
    try {
      const { outcome, problems } = await this.#runCase(id, testCase, isRunning);
      const what = testCase.descriptions.join('; ');
      return {
        id,
        group,
        outcome,
        problems: problems.map((problem) => ({ ...problem, text: `${what}: ${problem.text}` })),
      };
    } catch (error) {
      peers.end();
      const text = `${testCase.descriptions.join('; ')}: ${String(error)}`;
      return { id, group, outcome: 'broken', problems: [{ kind: 'broken', text }] };
    } finally {
      rmSync(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
    }
  }

  async #runCase(
    id: string,
    testCase: CorruptionCase,
    isRunning: boolean,
  ): Promise<{ outcome: string; problems: Problem[] }> {
    const { directories, random } = testCase;
    // Make the files look as if the peers were either killed or closed cleanly. In the second case, the store
    // may also detect the corruption by noticing that a file was modified after the close.
    const isKilled = random.float() < 0.5;
    if (isKilled) {
      for (const directory of directories) removeCloseMarkers(directory);
    } else {
      directories.forEach(hideModification);
    }
    if (!isRunning) corruptStores(testCase);
    if (!isRunning && random.float() < 0.5) directories.forEach(hideModification);
    let result = await this.#startAndCheck(id, testCase, isRunning);
    // If the running peers did not detect the corruption, they must detect it at their next start.
    if (isRunning && result.problems.length === 0) result = await this.#startAndCheck(id, testCase, false);
    return result;
  }

  async #startAndCheck(
    id: string,
    testCase: CorruptionCase,
    corruptsWhileRunning: boolean,
  ): Promise<{ outcome: string; problems: Problem[] }> {
    const { peers, directories, template } = testCase;
    const from = peers.log.length;
    const opened = await peers.send<OpenResults>({ do: 'open', directories, cluster: template.cluster });
    const refused = opened.flatMap((code, n) =>
      code === '' ? [] : [{ kind: 'not started', text: `p${n}: ${code}` }],
    );
    if (corruptsWhileRunning) corruptStores(testCase);
    const result =
      refused.length > 0 ? { outcome: 'refused', problems: refused } : await waitForRecovery(testCase, from);
    if (result.problems.length > 0) this.#keep(id, testCase, peers.log.slice(from));
    await peers.send({ do: 'close' });
    return result;
  }

  /** Saves the stores and the log of a failed case, for debugging. */
  #keep(id: string, { directories }: CorruptionCase, log: string): void {
    const path = join(this.#context.keep, `corruption-${id}`);
    rmSync(path, { recursive: true, force: true });
    mkdirSync(path, { recursive: true });
    copyStore(dirname(directories[0] ?? ''), path);
    writeFileSync(join(path, 'log'), log);
  }

  close(): Promise<void> {
    for (const { peers } of this.#idle) peers.end();
    return Promise.resolve();
  }
}

function removeCloseMarkers(directory: string): void {
  for (const name of readdirSync(directory)) {
    if (name.endsWith('.closed')) rmSync(join(directory, name));
  }
}

function corruptStores(testCase: CorruptionCase): void {
  const { directories, corruptedCount, kind, random } = testCase;
  const losses = directories.slice(0, corruptedCount).map((directory) => {
    const before = readStoreFiles(directory);
    testCase.descriptions.push(corruptStore(directory, kind, random));
    return computeExpectedLoss(before, readStoreFiles(directory));
  });
  testCase.mayBeSilent = losses.some(({ mayBeSilent }) => mayBeSilent);
  // If any peer is intact, all keys must be recovered.
  if (corruptedCount < directories.length) return;
  const { filled, texts } = testCase.template.expected;
  const deleted = new Set(filled.filter((_, i) => texts[i] === null).map(({ key }) => key.join(' ')));
  const [first, ...others] = losses;
  const lostAtFirst = [...(first?.keys ?? [])];
  const lostEverywhere = lostAtFirst.filter((key) => others.every(({ keys }) => keys.has(key)));
  // A deleted key may reappear if any store lost the record of the delete. When all stores restart empty
  // together, no peer remembers which tombstones were garbage-collected.
  const lostDeletes = losses.flatMap(({ keys }) => [...keys].filter((key) => deleted.has(key)));
  testCase.lostKeys = new Set([...lostEverywhere, ...lostDeletes]);
}

/**
 * Polls until all peers pass the checks, or the time is up.
 * @param from the offset in the process log at the time of the latest restart
 */
async function waitForRecovery(
  testCase: CorruptionCase,
  from: number,
): Promise<{ outcome: string; problems: Problem[] }> {
  const until = performance.now() + RECOVERY_MS;
  for (;;) {
    const result = await checkRecovery(testCase, from, until);
    if (result.problems.length === 0 || performance.now() > until) return result;
    await sleep(POLL_MS);
  }
}

/** Log events that mean a peer is restarting with an empty store. */
const RESTART_EVENTS = ['"store-damaged"', '"disk-failed"'];

async function checkRecovery(
  testCase: CorruptionCase,
  from: number,
  until: number,
): Promise<{ outcome: string; problems: Problem[] }> {
  const { peers, template, lostKeys, mayBeSilent } = testCase;
  const ms = Math.max(1, until - performance.now());
  const isSettled = await peers.send<boolean>({ do: 'settle', ms });
  const keys = template.expected.filled.map(({ key }) => key);
  const log = peers.log.slice(from);
  const shown = await peers.send<PeerData[]>({ do: 'read', keys });
  const checked = shown.map((data) => checkPeerData(template.expected, data, lostKeys));
  const problems = checked.flatMap((result) => result.problems);
  const add = (kind: string, text: string): void => void problems.push({ kind, text });
  if (!isSettled) add('not settled', `not converged after ${RECOVERY_MS} ms`);
  const restartedAt = Math.max(...RESTART_EVENTS.map((event) => log.lastIndexOf(event)));
  const isReported = restartedAt >= 0;
  testCase.isReported ||= isReported;
  const isChanged = checked.some((result) => result.isChanged);
  if (log.lastIndexOf('"store-salvaged"') < restartedAt) add('not salvaged', 'salvage did not finish');
  if (isReported && !shown.some(({ hasSalvaged }) => hasSalvaged)) {
    add('unreported', 'the status does not report the salvage');
  }
  if (isChanged && !testCase.isReported && !mayBeSilent) {
    add('unreported', 'data was lost, but no peer logged it');
  }
  let outcome = isChanged ? 'lost some' : 'intact';
  if (testCase.isReported) outcome += ', reported';
  return { outcome, problems };
}
