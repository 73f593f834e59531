import { RumeurError } from '../base/errors.js';
import { digestOf, fingerprintOf } from './names.js';
import type { Signer } from './signer.js';
import { type Signed, Standing } from './trust-state.js';
import { readRecord, type Statement } from './signed-record.js';

/** With so many records nothing more is granted here: each is verified at every start. To take away is always possible. */
export const MAX_RECORDS = 20_000;

/** So that no signature of a handshake can pass for one of a record. */
const signable = (says: string): string => `rumeur record\n${says}`;

/** All that members have ever declared, as far as this peer has heard: a grow-only set of signed records. */
export class Register {
  /** Our own fingerprint. */
  readonly self: string;
  readonly signer: Signer;
  /** How often something was declared here, also what had been before. */
  declarations = 0;
  readonly #records: Signed[] = [];
  readonly #ids = new Set<string>();
  readonly #onGrowth: () => void;
  #standing: Standing | undefined;

  /** @param kept records as they were kept; what is none is left out. @param onGrowth after each further one */
  constructor(signer: Signer, kept: Iterable<string> = [], onGrowth: () => void = () => undefined) {
    this.signer = signer;
    this.self = fingerprintOf(signer.publicKey);
    this.#onGrowth = () => undefined;
    for (const json of kept) this.take(json);
    this.#onGrowth = onGrowth;
  }

  /** In the order in which they came. */
  get records(): readonly Signed[] {
    return this.#records;
  }

  /** The same object until a record comes. */
  get standing(): Standing {
    // By id: of two that say otherwise about one thing, the same must win everywhere.
    return (this.#standing ??= new Standing(
      this.self,
      this.#records.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
    ));
  }

  /** Where those are reached who have invited us: the way back in for who has nothing else. */
  get inviters(): string[] {
    const { standing, self } = this;
    return standing
      .all('admit')
      .flatMap(({ by, statement: { subject, url = [] } }) =>
        by === self && standing.isMember(subject) ? url : [],
      );
  }

  /** Signs a statement and takes it. @throws RumeurError `OVERLOADED`, `ARGUMENT_INVALID` */
  declare(statement: Statement): void {
    const { kind } = statement;
    if ((kind === 'admit' || kind === 'token') && this.#records.length >= MAX_RECORDS)
      throw new RumeurError('OVERLOADED', `this cluster has ${MAX_RECORDS} records of members and tokens`, {
        hint: 'none is ever dropped: carry the data to a new cluster, and make a token for each program, not for each session',
      });
    const says = JSON.stringify(statement);
    const record = { says, key: this.signer.publicKey, signature: this.signer.sign(signable(says)) };
    if (!this.take(JSON.stringify(record)))
      throw new RumeurError('ARGUMENT_INVALID', `no member could read this record of the kind ${kind}`);
    this.declarations++;
  }

  /**
   * Takes a record from a member, or from our own disk. Its signer need not be known: who has admitted it may be heard of later.
   * @returns whether it is one, and is held now
   */
  take(json: string, isWanted: (by: string, statement: Statement) => boolean = () => true): boolean {
    const record = readRecord(json);
    if (!record) return false;
    const { says, key, signature, statement } = record;
    const by = fingerprintOf(key);
    const id = digestOf(by + says);
    if (this.#ids.has(id)) return true;
    if (!isWanted(by, statement) || !this.signer.verify(key, signable(says), signature)) return false;
    this.#ids.add(id);
    this.#records.push({ id, by, statement, json: JSON.stringify({ says, key, signature }) });
    this.#standing = undefined;
    this.#onGrowth();
    return true;
  }

  /** Takes admissions from anybody, as far as each follows from what is known: a stranger costs one verification, and leaves nothing. */
  follow(path: readonly string[]): void {
    // None of an evicted key, even if it is kept: a thief may have written that eviction, and held the admission back.
    path.every((json) => this.take(json, (by, { kind }) => kind === 'admit' && this.standing.isMember(by)));
  }
}
