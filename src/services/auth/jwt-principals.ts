import type { Config, JwtConfig } from '../../config/config.ts';
import { toGroupedCaller } from '../../model/base/fair-share.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import { hashText } from '../../model/idempotency-record-keys.ts';
import { parseGrant } from '../../model/security/grant.ts';
import { fillTemplate } from '../../model/security/grant-template.ts';
import { createJwtError } from '../../model/security/jwt-error.ts';
import type { JwtVerifier, VerifiedJwt } from './jwt-verifier.ts';
import { CallerQuota } from './caller-quota.ts';
import { SUBJECT_GROUP } from './end-user-rules.ts';
import type { JwtLogin, Principal } from './principal-store.ts';
import { SubjectTotals } from './subject-totals.ts';

/** At this number of quotas, the peer forgets the recent usage of the subjects that are not connected. */
const MAX_SUBJECT_QUOTAS = 32_768;
const SWEEP_INTERVAL_MS = 1000;

/**
 * Turns verified JWTs into principals. All tokens of a subject share one caller id, and one quota per peer.
 * A quota is deleted once it is unused and refilled, so a subject that has left costs nothing.
 */
export class JwtPrincipals {
  readonly verifier: JwtVerifier;
  readonly #config: Config;
  readonly #jwtConfig: JwtConfig;
  readonly #totals: SubjectTotals;
  readonly #quotas = new Map<string, CallerQuota>();
  readonly #timer = setInterval(() => this.#deleteQuotas(({ isIdle }) => isIdle), SWEEP_INTERVAL_MS).unref();

  constructor(config: Config, jwtConfig: JwtConfig, verifier: JwtVerifier) {
    this.#config = config;
    this.#jwtConfig = jwtConfig;
    this.verifier = verifier;
    this.#totals = new SubjectTotals(config.limits);
  }

  registerTables(tables: TableRegistry): void {
    tables.register('jwt_subjects', MAX_SUBJECT_QUOTAS, () => this.#quotas.size);
    this.#totals.registerTables(tables);
  }

  /** Admit the principal before any timer can run. Until then, its quota looks idle. */
  create(token: VerifiedJwt): Principal {
    const { subject } = token;
    const grants = this.#jwtConfig.grants.map((template) => fillTemplate(template, subject));
    const allGrants = [...grants, ...this.#config.security.anonymousGrants];
    const login: JwtLogin = { token, hasRefresher: false };
    return {
      get identity() {
        return { name: subject, grants, expiresAt: login.token.expiresAt };
      },
      id: toGroupedCaller(SUBJECT_GROUP, hashText(`${subject} ${this.#jwtConfig.issuer}`)),
      grants: allGrants.flatMap((text) => parseGrant(text) ?? []),
      quota: this.#getQuota(subject),
      jwt: login,
      getEndReason: () => {
        if (login.hasRefresher) return undefined;
        const refusal = this.verifier.findRefusal(login.token);
        return refusal && createJwtError(refusal);
      },
    };
  }

  #getQuota(subject: string): CallerQuota {
    return this.#quotas.getOrInsertComputed(subject, () => {
      if (this.#quotas.size >= MAX_SUBJECT_QUOTAS) this.#deleteQuotas(({ isInUse }) => !isInUse);
      return new CallerQuota(this.#config.limits.subject, 'subject', this.#totals);
    });
  }

  #deleteQuotas(shouldDelete: (quota: CallerQuota) => boolean): void {
    for (const [subject, quota] of this.#quotas) {
      if (shouldDelete(quota)) this.#quotas.delete(subject);
    }
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
