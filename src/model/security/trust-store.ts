import { RumeurError } from '../base/errors.js';
import { computeDigest, computeFingerprint, type Signer } from './keys.js';
import { type SignedRecord, TrustState } from './trust-state.js';
import { readRecord, type TrustStatement } from './signed-record.js';

/** With so many records nothing more is granted here: each is verified at every start. To take away is always possible. */
export const MAX_TRUST_RECORDS = 20_000;

/** So that no signature of a handshake can pass for one of a record. */
const signable = (says: string): string => `rumeur record\n${says}`;

/** A grow-only set of the signed membership and token records that this peer has received. */
export class TrustStore {
  /** Our own fingerprint. */
  readonly self: string;
  readonly signer: Signer;
  /** How often something was declared here, also what had been before. */
  declarations = 0;
  readonly #records: SignedRecord[] = [];
  readonly #ids = new Set<string>();
  readonly #onAdded: () => void;
  #state: TrustState | undefined;

  /** @param stored records as they were kept; what is none is left out. @param onAdded after each further one */
  constructor(signer: Signer, stored: Iterable<string> = [], onAdded: () => void = () => undefined) {
    this.signer = signer;
    this.self = computeFingerprint(signer.publicKey);
    this.#onAdded = () => undefined;
    for (const json of stored) this.add(json);
    this.#onAdded = onAdded;
  }

  /** In the order in which they came. */
  get records(): readonly SignedRecord[] {
    return this.#records;
  }

  /** The same object until a record comes. */
  get state(): TrustState {
    // By id: of two that say otherwise about one thing, the same must win everywhere.
    return (this.#state ??= new TrustState(
      this.self,
      this.#records.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
    ));
  }

  /** Where those are reached who have invited us: the way back in for who has nothing else. */
  get inviters(): string[] {
    const { state, self } = this;
    return state
      .all('admit')
      .flatMap(({ by, statement: { subject, url = [] } }) =>
        by === self && state.isMember(subject) ? url : [],
      );
  }

  /** Signs a statement and takes it. @throws RumeurError `OVERLOADED`, `ARGUMENT_INVALID` */
  declare(statement: TrustStatement): void {
    const { kind } = statement;
    if ((kind === 'admit' || kind === 'token') && this.#records.length >= MAX_TRUST_RECORDS)
      throw new RumeurError(
        'OVERLOADED',
        `this cluster has ${MAX_TRUST_RECORDS} records of members and tokens`,
        {
          hint: 'none is ever dropped: carry the data to a new cluster, and make a token for each program, not for each session',
        },
      );
    const says = JSON.stringify(statement);
    const record = { says, key: this.signer.publicKey, signature: this.signer.sign(signable(says)) };
    if (!this.add(JSON.stringify(record)))
      throw new RumeurError('ARGUMENT_INVALID', `no member could read this record of the kind ${kind}`);
    this.declarations++;
  }

  /**
   * Takes a record from a member, or from our own disk. Its signer need not be known: who has admitted it may be heard of later.
   * @returns whether it is one, and is held now
   */
  add(json: string, isWanted: (by: string, statement: TrustStatement) => boolean = () => true): boolean {
    const record = readRecord(json);
    if (!record) return false;
    const { says, key, signature, statement } = record;
    const by = computeFingerprint(key);
    const id = computeDigest(by + says);
    if (this.#ids.has(id)) return true;
    if (!isWanted(by, statement) || !this.signer.verify(key, signable(says), signature)) return false;
    this.#ids.add(id);
    this.#records.push({ id, by, statement, json: JSON.stringify({ says, key, signature }) });
    this.#state = undefined;
    this.#onAdded();
    return true;
  }

  /** Takes admissions from anybody, as far as each follows from what is known: a stranger costs one verification, and leaves nothing. */
  addAdmissionPath(path: readonly string[]): void {
    // None of an evicted key, even if it is kept: a thief may have written that eviction, and held the admission back.
    path.every((json) => this.add(json, (by, { kind }) => kind === 'admit' && this.state.isMember(by)));
  }
}
