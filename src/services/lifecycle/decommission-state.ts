import { join } from 'node:path';
import type { Config } from '../../config/config.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { Engine } from '../../runtime/engine.ts';
import { readIfExists, writeAtomically } from '../../security/key-files.ts';
import { START_OVER_HINT } from '../../model/base/absent-peer-hints.ts';

const STAGES = ['draining', 'handed-over', 'done'] as const;
export type DecommissionStage = (typeof STAGES)[number];

const getPath = ({ dataDir }: Config): string => join(dataDir, 'decommissioned');

/** Returns the stage that the data directory has reached, or `undefined` for a peer in service. */
export async function readDecommissionStage(config: Config): Promise<DecommissionStage | undefined> {
  if (config.storage === 'memory') return undefined;
  const text = await readIfExists(getPath(config));
  if (text === undefined) return undefined;
  // Even a damaged file shows that the decommission has started.
  return STAGES.find((stage) => stage === text.trim()) ?? 'draining';
}

interface DecommissionHooks {
  /** Sends the clients to other peers. This peer accepts their writes until it resolves. */
  readonly drainClients: () => Promise<void>;
  /** Called once this peer has left the cluster, and at each later start. */
  readonly onDone: (error: RumeurError) => void;
}

/**
 * How far this peer's own decommission has advanced. The stage is stored in the data directory. A restarted
 * peer therefore stays out of service, but does not exit, which would make its supervisor restart it forever.
 */
export class DecommissionState {
  stage: DecommissionStage | undefined;
  /** Resolves when a neighbour has applied the eviction of this peer. */
  eviction: Promise<unknown> | undefined;
  readonly #engine: Engine;
  readonly #config: Config;
  readonly #hooks: DecommissionHooks;

  constructor(
    engine: Engine,
    config: Config,
    stage: DecommissionStage | undefined,
    hooks: DecommissionHooks,
  ) {
    this.#engine = engine;
    this.#config = config;
    this.#hooks = hooks;
    if (stage) this.#apply(stage);
  }

  async enter(stage: DecommissionStage): Promise<void> {
    if (this.#config.storage !== 'memory') await writeAtomically(getPath(this.#config), `${stage}\n`);
    if (stage === 'draining') await this.#hooks.drainClients();
    this.#apply(stage);
  }

  #apply(stage: DecommissionStage): void {
    this.stage = stage;
    this.#engine.writeRefusal = createWriteRefusal(stage);
    this.#engine.enqueue({ kind: 'retire' });
    if (stage !== 'done') return;
    this.#engine.enqueue({ kind: 'leave' });
    this.#hooks.onDone(this.#engine.writeRefusal);
  }
}

function createWriteRefusal(stage: DecommissionStage): RumeurError {
  if (stage === 'done') {
    return new RumeurError('READ_ONLY', 'this peer was decommissioned', {
      hint: `use another peer. Or, ${START_OVER_HINT}`,
    });
  }
  return new RumeurError('READ_ONLY', 'this peer is being decommissioned', {
    hint: 'use another peer. If the decommission was interrupted, run `rumeur <its config> decommission` at the retiring peer again',
  });
}
