import { type ErrorCode, RumeurError } from '../../model/base/errors.js';
import { scopeToCaller } from '../../model/idempotency-record-keys.js';
import { toUserName } from '../../model/placement/stored-names.js';
import { type Access, covers, type Keys, SOME_KEY } from '../../model/security/grant.js';
import { timed } from '../meter.js';
import type { Identity } from '../../contract/schemas/lock-and-admin-replies.js';
import type { Reply } from '../../contract/operation.js';
import type { Caller, Operation, AuthContext } from '../define-operation.js';
import type { Options } from '../../contract/shared-options.js';
import { canReadCluster } from './allow-all.js';
import type { Services } from '../services.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';
import type { QuotaResource } from './caller-quota.js';
import type { AuditLog, AuditEvent, AuditCategory } from './audit-log.js';
import type { Principal } from './principal-store.js';
import {
  changesTrust,
  type Permission,
  PERMISSION_RULES,
  protectConnectors,
  type AccessRequest,
} from './required-permissions.js';

export const unauthenticatedError = (reason: string): RumeurError =>
  new RumeurError('UNAUTHENTICATED', reason, {
    hint: 'create a token with `rumeur token create`, then send it in the "Authorization: Bearer" header (HTTP) or as `auth: { token }` (Socket.IO)',
  });

const AUDIT_CATEGORIES: Readonly<Record<Access, AuditCategory>> = {
  read: 'reads',
  write: 'writes',
  admin: 'administration',
};
/** Errors whose hints list bucket names. Callers without read access to the cluster get a generic hint. */
const BUCKET_LISTING_CODES: readonly ErrorCode[] = [
  'BUCKET_UNKNOWN',
  'UNSUPPORTED_BY_POLICY',
  'INVALID_STATE',
];
/** The messages of these errors may contain file paths or other details of the host. */
const HOST_ERROR_CODES: readonly ErrorCode[] = ['DISK_FULL', 'DISK_FAILED', 'INTERNAL'];
/**
 * The error codes of malformed requests. Each such error counts against the caller's rate limit for rejected
 * requests. A correct client rarely causes these errors.
 */
const MALFORMED_REQUEST_CODES: readonly ErrorCode[] = ['EVENT_UNKNOWN', 'ARGUMENT_INVALID'];
/**
 * Every 2,048 characters of a watch's cursor count as one additional watch against the caller's quota. The
 * peer keeps the cursor in memory, and a client could forge a very large cursor.
 */
const CURSOR_CHARACTERS = 2048;

/**
 * The auth context of one client of a secure peer. It checks grants, charges the client's quota and writes
 * the audit log.
 */
export class Authorizer implements AuthContext {
  readonly principal: Principal;
  readonly address: string;
  /**
   * Whether an operation has run in this auth context. If so, any required audit record has already been
   * written.
   */
  hasPerformed = false;
  readonly #audit: AuditLog;

  constructor(principal: Principal, address: string, audit: AuditLog) {
    this.principal = principal;
    this.address = address;
    this.#audit = audit;
  }

  get identity(): Identity {
    return this.principal.identity;
  }

  get callerId(): string | undefined {
    return this.principal.quota && (this.principal.id ?? 'anonymous');
  }

  get isAnonymous(): boolean {
    return this.identity.name === null;
  }

  isAllowed(access: Access, bucket: string, keys: Keys): boolean {
    // A grant covers every definition and every shard of its bucket name.
    const name = toUserName(bucket);
    return this.principal.grants.some((grant) => covers(grant, access, name, keys));
  }

  countRequest(): void {
    const rejection = this.principal.quota?.countOperation();
    if (rejection) throw this.reject({ act: 'request' }, rejection);
  }

  /**
   * Checks the caller's grants. It reads no data, so a rejection does not reveal which keys exist.
   * @throws `UNAUTHENTICATED`, `FORBIDDEN`
   */
  check(request: AccessRequest, services: Pick<Services, 'consensus'>): readonly Permission[] {
    const permissions = PERMISSION_RULES[request.operation.resource]
      .permissions(request, services)
      .map(protectConnectors);
    const missing = permissions.find((permission) => !this.isAllowed(...permission));
    const rejection = this.#findRejection(request, missing);
    if (rejection) throw this.reject(toAuditEvent(request, missing ? [missing] : permissions), rejection);
    return permissions;
  }

  #findRejection(request: AccessRequest, missing: Permission | undefined): RumeurError | undefined {
    const { name, resource } = request.operation;
    const endReason = this.principal.getEndReason?.();
    if (endReason !== undefined) return unauthenticatedError(endReason);
    if (this.isAnonymous && (missing || changesTrust(request) || this.principal.grants.length === 0)) {
      return unauthenticatedError(`the operation "${name}" requires a token`);
    }
    if (!missing) return undefined;
    const granted = this.identity.grants.map((grant) => `"${grant}"`).join(', ');
    return new RumeurError(
      'FORBIDDEN',
      `the operation "${name}" requires the "${missing[0]}" grant on ${PERMISSION_RULES[resource].on}`,
      {
        hint: `the token ${this.identity.name} has ${granted}; specify a bucket and a key or prefix within these grants, or use another token`,
      },
    );
  }

  perform(
    operation: Operation,
    caller: Caller<'consensus'>,
    args: readonly unknown[],
    options: Options,
  ): MaybePromise<Reply> {
    const request = { operation, subject: args[0], options };
    const permissions = this.check(request, caller.services);
    this.hasPerformed = true;
    const run = (): MaybePromise<Reply> =>
      this.#countPending(operation, () => operation.run(caller, args, this.#scopeIdempotencyKey(options)));
    if (!this.#audit.isEnabled(AUDIT_CATEGORIES[operation.access])) return run();
    return timed(run, (outcome) => {
      const event = toAuditEvent(request, permissions);
      // Log the argument only on success. In a failed call, the argument may be a secret that was pasted by
      // mistake.
      const logsSubject =
        operation.access === 'admin' && outcome === 'ok' && operation.args[0]?.secret !== true;
      const { grants, ttlMs, evict, dryRun } = options;
      this.record(
        AUDIT_CATEGORIES[operation.access],
        logsSubject ? { ...event, subject: args[0], grants, ttlMs, evict, dryRun } : event,
        outcome,
        outcome === 'ok' && operation.alwaysAudited,
      );
    });
  }

  /**
   * Runs an operation and counts it against the `pendingRequests` limit until it ends, even if its client has
   * disconnected.
   * @throws `RATE_LIMITED`
   */
  #countPending(
    { name, ignoresPendingLimit }: Operation,
    run: () => MaybePromise<Reply>,
  ): MaybePromise<Reply> {
    const { quota } = this.principal;
    if (!quota || ignoresPendingLimit) return run();
    const rejection = quota.acquire('pendingRequests', 1);
    if (rejection) throw this.reject({ act: name }, rejection);
    const release = (): void => quota.release('pendingRequests', 1);
    let reply: MaybePromise<Reply> | undefined;
    try {
      return (reply = run());
    } finally {
      if (reply instanceof Promise) reply.then(release, release);
      else release();
    }
  }

  /**
   * Scopes the idempotency key to the caller. Otherwise a client could reuse another client's idempotency
   * key, and thereby read that client's result or suppress that client's write.
   */
  #scopeIdempotencyKey(options: Options): Options {
    const id = this.callerId;
    return options.idempotencyKey === undefined || id === undefined
      ? options
      : { ...options, idempotencyKey: scopeToCaller(id, options.idempotencyKey) };
  }

  /**
   * Reserves quota.
   * @returns a function that releases it
   * @throws `RATE_LIMITED`
   */
  acquire(resource: QuotaResource, count = 1): () => void {
    const { quota } = this.principal;
    const rejection = quota?.acquire(resource, count);
    if (rejection) throw this.reject({ act: resource === 'watches' ? 'watch' : 'connect' }, rejection);
    return () => quota?.release(resource, count);
  }

  watch(startWatch: () => () => void, since = ''): () => void {
    const release = this.acquire('watches', 1 + Math.floor(since.length / CURSOR_CHARACTERS));
    try {
      const stop = startWatch();
      return () => {
        release();
        stop();
      };
    } catch (error) {
      release();
      throw error;
    }
  }

  redactError(error: RumeurError): RumeurError {
    const { code, message } = error;
    if (MALFORMED_REQUEST_CODES.includes(code)) this.principal.quota?.chargeRejection();
    if (canReadCluster(this)) return error;
    if (BUCKET_LISTING_CODES.includes(code)) {
      return new RumeurError(code, message, {
        hint: 'the `buckets` operation lists the buckets that you may use, with their policies',
      });
    }
    if (code === 'BUCKET_UNAVAILABLE') return new RumeurError(code, message, { hint: 'retry later' });
    if (HOST_ERROR_CODES.includes(code)) {
      return new RumeurError(code, 'this peer failed to process the request', {
        hint: 'try another peer; the log of this peer has the details',
      });
    }
    return error;
  }

  /** Charges a rejection to the quota, audits it, and returns the error. */
  reject(event: AuditEvent, rejection: RumeurError): RumeurError {
    this.principal.quota?.chargeRejection();
    this.record('refusals', event, rejection.code);
    return rejection;
  }

  record(kind: AuditCategory, event: AuditEvent, outcome = 'ok', isForced = false): void {
    this.#audit.record(
      kind,
      {
        who: this.identity.name,
        id: this.principal.id,
        from: this.address,
        ...event,
        outcome,
      },
      isForced,
    );
  }
}

/** Shortens a bucket name or key for the audit log. Both come from clients and may have any length. */
const truncate = (text: string): string => (text.length > 128 ? `${text.slice(0, 125)}...` : text);

/**
 * Builds the audit event of a request. For a batch, the event records the last key and the number of keys.
 */
export function toAuditEvent(
  { operation: { name: act }, subject }: AccessRequest,
  permissions: readonly Permission[],
): AuditEvent {
  const [, bucket, keys = SOME_KEY] = permissions.at(-1) ?? [];
  if (bucket === undefined) return { act };
  const key = keys === SOME_KEY ? undefined : truncate(typeof keys === 'string' ? keys : `${keys.prefix}*`);
  return { act, bucket: truncate(bucket), key, count: Array.isArray(subject) ? subject.length : undefined };
}
