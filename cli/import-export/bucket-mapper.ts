import { RumeurError } from '../../src/model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../src/model/base/ids.ts';
import { printDiagnostic } from '../output.ts';
import type { BucketSummaries } from './list-buckets.ts';
import type { CompletenessCheck } from './completeness-check.ts';
import type { ImportRecord } from './record-format.ts';

/** The `--from-bucket` and `--bucket` options of an import. */
interface BucketMapping {
  readonly from: string | undefined;
  readonly to: string | undefined;
}

/** Maps each record of the file to a bucket of the peer. */
export class BucketMapper {
  readonly #buckets: BucketSummaries;
  readonly #mapping: BucketMapping;
  /** The source bucket of the first selected record. */
  #firstSource: string | undefined;

  constructor(buckets: BucketSummaries, mapping: BucketMapping) {
    this.#buckets = buckets;
    this.#mapping = mapping;
  }

  /** Whether `--from-bucket` selects the record. */
  isSelected({ bucket = DEFAULT_BUCKET }: Pick<ImportRecord, 'bucket'>): boolean {
    const { from } = this.#mapping;
    return from === undefined || from === bucket;
  }

  /** Returns the target bucket of a selected record, or the reason why the record cannot be stored. */
  resolve(record: ImportRecord): { bucket: string; policy: string } | { problem: string } {
    const { to } = this.#mapping;
    const source = record.bucket ?? DEFAULT_BUCKET;
    this.#firstSource ??= source;
    // `--bucket` must not merge two buckets by accident.
    if (to !== undefined && source !== this.#firstSource) {
      return {
        problem: `the record is from a second bucket, ${JSON.stringify(source)} (choose one bucket with --from-bucket)`,
      };
    }
    const bucket = to ?? source;
    const policy = this.#buckets.get(bucket)?.policy;
    if (policy === undefined) return { problem: `the peer has no bucket ${JSON.stringify(bucket)}` };
    const unsupported = findUnsupported(record, policy);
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
  check({ policies, nonEmptyBuckets }: CompletenessCheck): string[] {
    const { from, to } = this.#mapping;
    const all = [...new Set([...policies.keys(), ...nonEmptyBuckets])];
    if (from !== undefined && !all.includes(from)) {
      throw new RumeurError('ARGUMENT_INVALID', `the file has no bucket ${JSON.stringify(from)}`, {
        hint: `the file contains ${all.join(', ')}`,
      });
    }
    const selected = all.filter((bucket) => this.isSelected({ bucket }));
    const sources = selected.filter((name) => nonEmptyBuckets.has(name));
    if (to !== undefined && sources.length > 1) {
      throw new RumeurError('ARGUMENT_INVALID', `the file has several buckets: ${sources.join(', ')}`, {
        hint: 'choose one with --from-bucket. To import all of them, omit --bucket',
      });
    }
    const differs = (name: string): boolean => !this.#matchesTarget(name, policies.get(name));
    const describe = (name: string): string => this.#describeDifference(name, policies.get(name));
    const differingSources = sources.filter(differs);
    if (to !== undefined) {
      for (const name of differingSources) printDiagnostic(`warning: ${describe(name)}`);
      return sources.length === 0 ? [] : [to];
    }
    if (differingSources.length > 0) {
      const allExist = differingSources.every((name) => this.#buckets.has(name));
      const code = allExist ? 'UNSUPPORTED_BY_POLICY' : 'BUCKET_UNKNOWN';
      throw new RumeurError(code, `nothing was written: ${differingSources.map(describe).join('; ')}`, {
        hint: 'create the buckets with `bucket create`, or choose a target with --from-bucket <name> --bucket <target>',
      });
    }
    // Only buckets without records can still differ.
    for (const name of selected.filter(differs)) printDiagnostic(`warning: ${describe(name)}`);
    return sources;
  }

  #matchesTarget(name: string, exportedPolicy: string | undefined): boolean {
    const target = this.#buckets.get(this.#mapping.to ?? name);
    if (!target) return false;
    // A file without a header declares no policies.
    return exportedPolicy === undefined || exportedPolicy === target.policy;
  }

  #describeDifference(name: string, exportedPolicy: string | undefined): string {
    const target = this.#mapping.to ?? name;
    const policy = this.#buckets.get(target)?.policy;
    let source = `the bucket ${name}`;
    if (exportedPolicy !== undefined) source += ` with the policy "${exportedPolicy}"`;
    if (policy === undefined) return `${source} is missing at the peer, or the token has no grant for it`;
    return `${source} differs from ${target} at the peer, which has the policy "${policy}"`;
  }
}

/** Describes the part of a record that a bucket with this policy cannot store, if there is one. */
function findUnsupported(record: ImportRecord, policy: string): string | undefined {
  const supportsTags = policy === 'lww' || policy === 'record' || policy === 'leader';
  const supportsExpiry = supportsTags || policy === 'counter';
  if (record.tags !== undefined && !supportsTags) return 'tags';
  if (record.expiresAt !== undefined && !supportsExpiry) return 'an expiry time';
  if (record.beside && policy !== 'siblings') return 'a second value under one key';
  if (record.continued && policy !== 'set') return 'further members of a set';
  return undefined;
}
