import { RumeurError } from '../../src/model/base/errors.js';
import { DEFAULT_BUCKET } from '../../src/model/base/ids.js';
import { printDiagnostic } from '../output.js';
import type { BucketSummaries } from './list-buckets.js';
import type { CompletenessCheck } from './completeness-check.js';
import type { ImportRecord } from './record-format.js';
import { findUnsupported } from './bucket-sink.js';

/** The `--from-bucket` and `--bucket` options of an import. */
export interface BucketMapping {
  readonly from: string | undefined;
  readonly to: string | undefined;
}

/** Maps each record of the file to a bucket of the peer. */
export class BucketMapper {
  readonly #buckets: BucketSummaries;
  readonly #mapping: BucketMapping;
  /**
   * The source bucket of the first record, tracked only if `--bucket` is given. Records from any other source
   * bucket are rejected, so that two buckets are not merged by accident.
   */
  #source: string | undefined;

  constructor(buckets: BucketSummaries, mapping: BucketMapping) {
    this.#buckets = buckets;
    this.#mapping = mapping;
  }

  /** Whether `--from-bucket` selects the record. */
  isSelected({ bucket = DEFAULT_BUCKET }: Pick<ImportRecord, 'bucket'>): boolean {
    return bucket === (this.#mapping.from ?? bucket);
  }

  /** Returns the target bucket of a selected record, or the reason why the record cannot be stored. */
  resolve(entry: ImportRecord): { bucket: string; policy: string } | { problem: string } {
    const { to } = this.#mapping;
    const source = entry.bucket ?? DEFAULT_BUCKET;
    if (to !== undefined && source !== (this.#source ??= source)) {
      return {
        problem: `the record is from a second bucket, ${JSON.stringify(source)} (choose one bucket with --from-bucket)`,
      };
    }
    const bucket = to ?? source;
    const policy = this.#buckets.get(bucket)?.policy;
    if (policy === undefined) return { problem: `the peer has no bucket ${JSON.stringify(bucket)}` };
    const unsupported = findUnsupported(entry, policy);
    if (unsupported === undefined) return { bucket, policy };
    return { problem: `the bucket ${bucket} has the policy "${policy}", which cannot store ${unsupported}` };
  }

  /**
   * Checks, before the first write, that each bucket in the file exists at the peer with the same policy. A
   * mismatch is normally an error. It is only a warning if the file has no records for that bucket, or if the
   * user chose the target with `--bucket`.
   * @returns the buckets of the peer that will be written to
   * @throws RumeurError `ARGUMENT_INVALID`, `BUCKET_UNKNOWN`, `UNSUPPORTED_BY_POLICY`
   */
  check({ policies, nonEmptyBuckets: filled }: CompletenessCheck): string[] {
    const { from, to } = this.#mapping;
    const all = [...new Set([...policies.keys(), ...filled])];
    if (from !== undefined && !all.includes(from)) {
      throw new RumeurError('ARGUMENT_INVALID', `the file has no bucket ${JSON.stringify(from)}`, {
        hint: `the file contains ${all.join(', ')}`,
      });
    }
    const selected = all.filter((bucket) => this.isSelected({ bucket }));
    const sources = selected.filter((name) => filled.has(name));
    if (to !== undefined && sources.length > 1) {
      throw new RumeurError('ARGUMENT_INVALID', `the file has several buckets: ${sources.join(', ')}`, {
        hint: 'choose one with --from-bucket. To import all of them, omit --bucket',
      });
    }
    const differing = (to === undefined ? selected : sources).filter((name) => {
      const policy = this.#buckets.get(to ?? name)?.policy;
      return policy === undefined || policy !== (policies.get(name) ?? policy);
    });
    const describe = (name: string): string => this.#describeDifference(name, policies.get(name));
    const fatal = to === undefined ? differing.filter((name) => filled.has(name)) : [];
    if (fatal.length > 0) {
      const code = fatal.every((name) => this.#buckets.has(name))
        ? 'UNSUPPORTED_BY_POLICY'
        : 'BUCKET_UNKNOWN';
      throw new RumeurError(code, `nothing was written: ${fatal.map(describe).join('; ')}`, {
        hint: 'create the buckets with `bucket create`, or choose a target with --from-bucket <name> --bucket <target>',
      });
    }
    for (const name of differing) printDiagnostic(`warning: ${describe(name)}`);
    return sources.map((name) => to ?? name);
  }

  #describeDifference(name: string, exported: string | undefined): string {
    const target = this.#mapping.to ?? name;
    const policy = this.#buckets.get(target)?.policy;
    const source = `the bucket ${name}${exported === undefined ? '' : ` with the policy "${exported}"`}`;
    if (policy === undefined) return `${source} is missing at the peer, or the token has no grant for it`;
    return `${source} differs from ${target} at the peer, which has the policy "${policy}"`;
  }
}
