/**
 * Decides whether this peer has caught up since its start. Reads, readiness, sessions, feeds and views all ask here.
 * docs/guides/monitoring.md lists the rules.
 *
 * A peer that has caught up stays so until it stops, so that the failure of other peers leaves it in service.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Config } from '../../config/config.ts';
import { NOT_STARTED } from '../../contract/client-handshake.ts';
import type { DnsStatus, NotReady } from '../../contract/schemas/status.ts';
import { describeWait } from '../../reporting/wait-errors.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';
import { PRIVATE_FILE_MODE } from '../../model/base/file-modes.ts';

/** How long a starting peer with a link waits for the peers that it cannot reach, or for a leader, in milliseconds. */
export const MAX_UNREACHABLE_WAIT_MS = 10_000;
/** How long it waits without a link. Peers that start together have this long to open their ports. */
const MAX_OFFLINE_WAIT_MS = 1_000;
export const CATCHING_UP_TEXT = 'the peer is still catching up';
const ONLY_NEW_PEERS_TEXT =
  'only new peers. Start all of their seeds and its own, or remove the absent ones with removePeer';
const POLL_MS = 20;
/** How long reads wait for peers that are silent. */
const MAX_SILENCE_MS = 2_000;
/** The same, after one neighbour has supplied its writes. It had nearly all writes of the others. */
const MAX_FURTHER_SILENCE_MS = 1_000;
/** The details of an error that the catch-up of a starting peer may cure. The call has changed nothing. */
export const STARTING = { reason: 'starting', ...NOT_STARTED } as const;

export const describeVersionRefusal = (urls: readonly string[]): NotReady =>
  describeWait(
    'other peers refuse this peer with PROTOCOL_MISMATCH: run their version here, and upgrade one minor version at a time',
    urls,
  );

/** This file exists until the first catch-up of a peer that has seeds, and started empty or from a backup. */
export const getNewPeerMarkerPath = (dataDir: string): string => join(dataDir, 'new-peer');

type CatchUpProgress = ReturnType<Engine['inspector']['measureCatchUp']>;

interface CatchUpDependencies {
  readonly engine: Engine;
  readonly config: Pick<Config, 'storage' | 'dataDir'>;
  /** Absent if `peers` has no DNS entries. */
  readonly dns: { readonly status: DnsStatus[] } | undefined;
  /** Milliseconds since 1970. */
  readonly wallClock: () => number;
  /** Whether the peer was started with `restoreFrom`. */
  readonly isRestoring: boolean;
  /** Called when the peer starts to wait for its catch-up. */
  readonly onWait: () => void;
}

const isResolving = (dns: CatchUpDependencies['dns']): boolean =>
  dns?.status.some(({ resolvedAt }) => resolvedAt === null) ?? false;

export class CatchUpState implements EngineListener {
  /** The start of the peer, or the last time at which it was known to lack writes, in milliseconds since 1970. */
  lastBehindAt: number;
  readonly #dependencies: CatchUpDependencies;
  readonly #markerPath: string | undefined;
  /** Whether this peer has never caught up. Its own writes, or half a transfer, do not make it a useful copy. */
  #isNew: boolean;
  #isDone = false;
  #delaysReads = false;
  /** The time since a neighbour was last ahead. It counts polls, so that a pause of this process adds nothing. */
  #silentMs = 0;
  #timer: NodeJS.Timeout | undefined;

  /** Construct it before the peer accepts a write. */
  constructor(dependencies: CatchUpDependencies) {
    const { engine, config, wallClock, isRestoring } = dependencies;
    this.#dependencies = dependencies;
    this.lastBehindAt = wallClock();
    this.#markerPath = config.storage === 'memory' ? undefined : getNewPeerMarkerPath(config.dataDir);
    // A store in memory has no marker, and has had no earlier run.
    this.#isNew = this.#markerPath === undefined ? isRestoring : existsSync(this.#markerPath);
    // A peer without seeds is checked later, because its first call may be `addPeer` or `join`.
    if (this.#isNew || engine.inspector.measureCatchUp().expectsOthers) this.update();
  }

  /** Whether this peer is waiting for its catch-up. It is cheap enough for the path of a request. */
  get isPending(): boolean {
    return this.#timer !== undefined;
  }

  /** Whether the catch-up is pending, and other peers may still supply their writes. It is as cheap as `isPending`. */
  get delaysReads(): boolean {
    return this.#delaysReads;
  }

  /** Whether this peer is waiting for its catch-up, but has a useful copy from an earlier run. */
  get isStale(): boolean {
    return this.isPending && !this.#isNew;
  }

  /**
   * Returns `CATCHING_UP` until this peer has caught up. It replaces an answer that the catch-up may change.
   * @param problem what this peer cannot do or find yet
   */
  findError(problem: string): RumeurError | undefined {
    if (!this.isPending) return undefined;
    return new RumeurError('CATCHING_UP', `${problem}, and this peer has not caught up with its cluster`, {
      hint: 'retry, or use another peer. If some of its "peers" are not running, start them, or remove them from its config',
      details: STARTING,
    });
  }

  /** Measures the progress, and returns why this peer has not caught up. */
  update(): NotReady | undefined {
    if (this.#isDone) return undefined;
    const progress = this.#dependencies.engine.inspector.measureCatchUp();
    if (progress.source !== undefined) this.#silentMs = 0;
    this.#delaysReads = this.#expectsWrites(progress);
    const problem = this.#findProblem(progress);
    if (problem === undefined) {
      this.#finish();
      return undefined;
    }
    if (this.#dependencies.engine.closedError || this.isPending) return problem;
    // Poll, so that a finished catch-up is recorded before its link closes.
    this.#timer = setInterval(() => this.#poll(), POLL_MS).unref();
    this.#dependencies.onWait();
    return problem;
  }

  #poll(): void {
    this.#silentMs += POLL_MS;
    this.update();
  }

  #expectsWrites({ source, isWaiting, hasSyncedLink, hasClusterData }: CatchUpProgress): boolean {
    const { engine, dns } = this.#dependencies;
    // A peer that cannot store cannot catch up.
    if (engine.closedError || !engine.inspector.canStore) return false;
    if (source !== undefined) return true;
    if (this.#silentMs >= (hasClusterData ? MAX_FURTHER_SILENCE_MS : MAX_SILENCE_MS)) return false;
    // A neighbour that is new may be about to fetch the writes itself.
    const hasOnlyNewNeighbours = this.#isNew && hasSyncedLink && !hasClusterData;
    return isWaiting || hasOnlyNewNeighbours || isResolving(dns);
  }

  /** Runs `addPeer` or `join`. A peer that was empty and alone has had nothing to serve, so it starts over as new. */
  async addSeed<T>(add: () => Promise<T>): Promise<T> {
    const { isEmpty, expectsOthers } = this.#dependencies.engine.inspector.measureCatchUp();
    const result = await add();
    if (isEmpty && !expectsOthers) {
      this.#isDone = false;
      this.#silentMs = 0;
      this.#markNew();
    }
    this.update();
    return result;
  }

  onClose(): void {
    clearInterval(this.#timer);
    this.#delaysReads = false;
  }

  #findProblem(progress: CatchUpProgress): NotReady | undefined {
    const { engine, dns, wallClock } = this.#dependencies;
    const { source, isWaiting, expectsOthers, hasSyncedLink, hasClusterData, reportsNew, isEmpty } = progress;
    const needsSync = expectsOthers && !hasSyncedLink;
    if (needsSync && isEmpty && !this.#isNew) this.#markNew();
    // A replica that restarts after a failure needs this input again.
    if (this.#isNew && !reportsNew) engine.enqueue({ kind: 'startedNew' });
    if (source !== undefined) {
      this.lastBehindAt = wallClock();
      return { reason: `${CATCHING_UP_TEXT} with ${source}`, waitingFor: [source] };
    }
    const { versionRefusal } = engine.inspector;
    if (versionRefusal) {
      this.lastBehindAt = wallClock();
      return describeVersionRefusal(versionRefusal.urls);
    }
    const unresolved = dns?.status.filter(({ addresses }) => addresses.length === 0) ?? [];
    const waitingFor = [...progress.waitingFor, ...unresolved.map(({ name }) => name)];
    if (this.#isNew && expectsOthers && !hasClusterData) {
      this.lastBehindAt = wallClock();
      const withoutLink = progress.hasOnlyTemporaryLinks ? 'only temporary peers' : 'none of its peers';
      const reached = hasSyncedLink ? ONLY_NEW_PEERS_TEXT : withoutLink;
      return describeWait(`${CATCHING_UP_TEXT}: it is new, and reaches ${reached}`, waitingFor);
    }
    // The remaining problems depend on other peers, so the wait for them is bounded.
    const maxWaitMs = engine.inspector.linkCount === 0 ? MAX_OFFLINE_WAIT_MS : MAX_UNREACHABLE_WAIT_MS;
    const isOverdue = wallClock() - this.lastBehindAt >= maxWaitMs;
    if (isOverdue && !this.#delaysReads) return undefined;
    if (!isWaiting && !needsSync && !isResolving(dns)) return undefined;
    return describeWait(`${CATCHING_UP_TEXT}: it is waiting for other peers`, waitingFor);
  }

  #markNew(): void {
    this.#isNew = true;
    try {
      if (this.#markerPath !== undefined) writeFileSync(this.#markerPath, '', { mode: PRIVATE_FILE_MODE });
    } catch {
      // The store reports a disk that accepts no writes.
    }
  }

  #finish(): void {
    this.#isDone = true;
    this.#delaysReads = false;
    clearInterval(this.#timer);
    this.#timer = undefined;
    if (!this.#isNew) return;
    this.#dependencies.engine.enqueue({ kind: 'caughtUp' });
    // A marker that remains only makes the next start wait for another peer.
    this.#removeMarker().catch(() => undefined);
  }

  async #removeMarker(): Promise<void> {
    if (this.#markerPath === undefined) return;
    await this.#dependencies.engine.whenFlushed();
    await rm(this.#markerPath);
  }
}
