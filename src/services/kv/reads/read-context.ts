import { RumeurError } from '../../../model/base/errors.js';
import type { Clock } from '../../../model/ttl.js';
import type { Config } from '../../../config/config.js';
import type { Life } from '../../../runtime/incarnation.js';
import { Explainer } from '../../diagnostics/explain.js';
import type { History } from '../../diagnostics/provenance-log.js';
import { PeerDirectory } from '../../cluster/peer-directory.js';
import { Reader } from './reader.js';

/** The parts of the service that read a life's store and replica. */
export class Surface {
  readonly life: Life;
  readonly reader: Reader;
  readonly names: PeerDirectory;
  readonly explainer: Explainer;

  /** @param closed why nothing may be read any more, when the peer is closed */
  constructor(
    life: Life,
    { name }: Config,
    history: History,
    now: Clock,
    closed: () => RumeurError | undefined,
  ) {
    this.life = life;
    this.reader = new Reader(
      life.view,
      now,
      () => closed() ?? life.handle.over,
      () => (life.replica.core.isWhole ? undefined : restoring()),
    );
    this.names = new PeerDirectory(life.replica.core, name, life.replica.members);
    this.explainer = new Explainer(this.reader, history, this.names, now);
  }
}

const restoring = (): RumeurError =>
  new RumeurError('DISK_FAILED', 'what this peer had before its store was damaged is being put back', {
    hint: 'try again: it takes some seconds, or as long as the others need to bring everything',
  });
