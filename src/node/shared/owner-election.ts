/**
 * One process's part in keeping a shared peer running. The process takes the lock and runs the peer, or it
 * watches the owner and tries again when that owner has ended.
 *
 * Only the operating system takes the lock from an owner. A frozen owner therefore keeps it, and two processes
 * never write to one store. Call `join` once, and `leave` afterwards, even if `join` fails.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { EmbeddedConfig } from '../embedded-config.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { DirectoryLock } from '../../storage/lock/directory-lock.ts';
import { PeerNode } from '../peer-node.ts';
import { SharedPeerOwner, watchOwner } from './shared-peer-owner.ts';
import { digestConfig, findMismatch } from './shared-config.ts';
import { type OwnerRecord, SharedDirectory } from './shared-directory.ts';
import { getBackoffMs } from '../../model/base/backoff.ts';

/** How often a process asks an owner that is starting or stopping. */
const POLL_MS = 25;
/** The pause after a failed takeover doubles up to this limit, because each attempt may load the whole store. */
const RETRY_BACKOFF = { firstMs: POLL_MS, maxMs: 2_000 };

export interface OwnerElectionOptions {
  /** How long an owner may be silent, in milliseconds. */
  readonly timeoutMs: number;
  /** If false, this process only watches the owners. */
  readonly canOwn: boolean;
  readonly onWarning: (error: RumeurError) => void;
  /** Called when a takeover has succeeded or failed, so that `getOwner` has a new result. */
  readonly onChange: () => void;
}

interface ElectedOwner {
  readonly record: OwnerRecord;
  /** Resolves when the owner has ended. Absent if this process is the owner. */
  readonly ended?: Promise<void>;
}

export class OwnerElection {
  readonly #config: EmbeddedConfig;
  readonly #options: OwnerElectionOptions;
  readonly #directory: SharedDirectory;
  readonly #leaving = new AbortController();
  #elected: ElectedOwner | undefined;
  /** Why the current takeover has not succeeded yet. */
  #failure: RumeurError | undefined;
  #ownPeer: SharedPeerOwner | undefined;
  #takeoverLoop: Promise<void> | undefined;

  constructor(config: EmbeddedConfig, options: OwnerElectionOptions) {
    this.#config = config;
    this.#options = options;
    this.#directory = new SharedDirectory(config.dataDir);
  }

  /** Resolves when some process serves the peer. @throws the errors of `openShared` */
  async join(): Promise<void> {
    // During a takeover, the calls of all processes would wait for these modules.
    if (this.#options.canOwn) await PeerNode.preload(this.#config);
    this.#elected = await this.#elect();
    const mismatch = this.#compareConfig(this.#elected.record);
    if (mismatch) throw mismatch;
    this.#takeoverLoop = this.#replaceEndedOwners();
  }

  /** @throws the reason why no process serves the peer now */
  getOwner(): OwnerRecord {
    if (this.#elected) return this.#elected.record;
    const message = `a process is still taking over the peer in ${this.#config.dataDir}`;
    throw this.#failure ?? new RumeurError('PEER_UNREACHABLE', message);
  }

  /** @throws the errors of `Peer.close` */
  async leave(): Promise<void> {
    this.#leaving.abort();
    await this.#takeoverLoop;
    await this.#ownPeer?.close();
  }

  async #replaceEndedOwners(): Promise<void> {
    for (;;) {
      const ownerEnded = this.#elected?.ended;
      // This process has become the owner, or is leaving.
      if (!ownerEnded) return;
      await ownerEnded;
      this.#elected = undefined;
      await this.#replaceOwner();
    }
  }

  /** Tries until there is an owner or this process leaves. */
  async #replaceOwner(): Promise<void> {
    const { signal } = this.#leaving;
    for (let failures = 1; ; failures++) {
      const outcome = await this.#elect().catch(toRumeurError);
      if (signal.aborted) return;
      if (!(outcome instanceof RumeurError)) {
        this.#accept(outcome);
        return;
      }
      this.#reportFailure(outcome);
      const pauseMs = getBackoffMs(RETRY_BACKOFF, failures);
      await sleep(pauseMs, undefined, { signal }).catch(() => undefined);
    }
  }

  #accept(elected: ElectedOwner): void {
    this.#elected = elected;
    this.#failure = undefined;
    this.#options.onChange();
    // A process with another config can start just when the lock is free. Refusing it now would stop all others.
    const mismatch = this.#compareConfig(elected.record);
    if (mismatch) this.#options.onWarning(mismatch);
  }

  #reportFailure(cause: RumeurError): void {
    const action = this.#options.canOwn ? 'take over' : 'reach';
    const message = `cannot ${action} the shared peer: ${cause.message}`;
    if (message === this.#failure?.message) return;
    this.#failure = new RumeurError(cause.code, message, { ...cause.toBody(), cause });
    this.#options.onChange();
    this.#options.onWarning(this.#failure);
  }

  #compareConfig({ config, pid }: OwnerRecord): RumeurError | undefined {
    return findMismatch(digestConfig(this.#config), config, pid);
  }

  async #elect(): Promise<ElectedOwner> {
    const { timeoutMs, canOwn } = this.#options;
    const { signal } = this.#leaving;
    let deadline = performance.now() + timeoutMs;
    for (;;) {
      signal.throwIfAborted();
      const lock = canOwn ? await this.#directory.tryLock() : undefined;
      if (lock) return { record: await this.#runPeer(lock) };
      const record = await this.#directory.readOwner();
      if (record) {
        const state = await watchOwner(record, timeoutMs, signal);
        if (state.kind === 'serving') return { record, ended: state.ended };
        // As in `Peer.open`, loading a large store has no time limit.
        if (state.kind === 'busy') deadline = performance.now() + timeoutMs;
      }
      if (performance.now() >= deadline) {
        throw canOwn ? this.#createSilenceError(record) : this.#createNoOwnerError();
      }
      await sleep(POLL_MS);
    }
  }

  async #runPeer(lock: DirectoryLock): Promise<OwnerRecord> {
    const owner = new SharedPeerOwner(lock);
    try {
      const record = await owner.open(this.#config, this.#directory);
      this.#ownPeer = owner;
      return record;
    } catch (error) {
      await owner.close();
      throw toRumeurError(error);
    }
  }

  #createNoOwnerError(): RumeurError {
    return new RumeurError(
      'PEER_UNREACHABLE',
      `no process has served the peer in ${this.#config.dataDir} for ${this.#options.timeoutMs} ms, and this one has "canOwn: false"`,
      {
        hint: 'start a process that calls openShared with the same config, and without "canOwn". If one is running, check whether it is frozen',
      },
    );
  }

  #createSilenceError(record: OwnerRecord | undefined): RumeurError {
    const owner = record ? `process ${record.pid}` : 'another process';
    return new RumeurError(
      'PEER_UNREACHABLE',
      `${owner} owns the peer in ${this.#config.dataDir}, but has not responded for ${this.#options.timeoutMs} ms`,
      {
        hint: 'resume or end that process. If it runs in another container, give each container its own dataDir',
      },
    );
  }
}
