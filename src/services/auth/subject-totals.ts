import type { Config } from '../../config/config.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import { isWithinShare, type QuotaResource, type SharedQuota } from './caller-quota.ts';

/** With the default limits, this equals the pending requests of one token. */
const PENDING_WRITES_SHARE = 1 / 4;

/** The setting from which each limit derives. */
const SETTINGS: Readonly<Record<QuotaResource, string>> = {
  connections: 'limits.clients',
  watches: 'limits.token.watches',
  pendingRequests: 'limits.pendingWrites',
};

/** What all subjects hold together. One person may have many accounts, so they get about as much as one token. */
export class SubjectTotals implements SharedQuota {
  readonly #limits: Readonly<Record<QuotaResource, number>>;
  readonly #held = { connections: 0, watches: 0, pendingRequests: 0 };

  constructor({ clients, token, pendingWrites }: Config['limits']) {
    this.#limits = {
      connections: Math.ceil(clients / 2),
      watches: token.watches,
      pendingRequests: Math.ceil(pendingWrites * PENDING_WRITES_SHARE),
    };
  }

  registerTables(tables: TableRegistry): void {
    tables.register('jwt_connections', this.#limits.connections, () => this.#held.connections);
    tables.register('jwt_watches', this.#limits.watches, () => this.#held.watches);
    tables.register('jwt_requests', this.#limits.pendingRequests, () => this.#held.pendingRequests);
  }

  mayStart(pending: number): boolean {
    return isWithinShare(pending, this.#held.pendingRequests, this.#limits.pendingRequests);
  }

  /** Reserves `count` units until `release` is called, or returns the error. */
  acquire(resource: QuotaResource, count: number): RumeurError | undefined {
    const limit = this.#limits[resource];
    if (this.#held[resource] + count > limit) {
      return new RumeurError(
        'OVERLOADED',
        `the clients with a JWT have reached their limit of ${limit} ${resource}`,
        {
          hint: `use another peer, or raise ${SETTINGS[resource]}`,
        },
      );
    }
    this.#held[resource] += count;
    return undefined;
  }

  release(resource: QuotaResource, count: number): void {
    this.#held[resource] -= count;
  }
}
