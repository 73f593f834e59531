import { INCONSISTENT_WARNING, listMissing, listOmitted } from '../../src/backup/format/header.ts';
import { readHeader } from '../../src/backup/format/read-backup.ts';
import { openSource } from '../../src/backup/targets/locations.ts';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { toUserName } from '../../src/model/placement/stored-names.ts';
import { type CommandContext, type CommandModule, getArgument, getTextOption } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { formatSeconds } from '../import-export/progress.ts';
import { formatName, printResult, printDiagnostic, warnIfPattern } from '../output.ts';
import { checkBuckets, checkRange, findTarget, waitUntilCaughtUp } from '../restore/check-cluster.ts';
import { getMode, MODES } from '../restore/mode.ts';
import { RestoreJob } from '../restore/restore-job.ts';
import type { RestorePlan } from '../restore/restore-plan.ts';
import { countOutcome, formatReports, summarize } from '../restore/summary.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<source>', 'a backup file; a directory or s3://bucket/prefix means its newest backup']],
    options: [
      ['--prefix <text>', 'restore only the keys that start with this text'],
      [
        '--mode <mode>',
        'missing (default): restore only absent keys. replace: also replace different values, and delete the keys that the backup lacks',
      ],
      ['--dry-run', 'print what would change, and write nothing'],
      ['--allow-other-cluster', 'accept a backup of a cluster with another name'],
      ['--allow-unsynced', 'do not wait until the peer has caught up with the other peers'],
      ['--origin-lost', 'confirm that the peers with the original writes will never join this cluster'],
    ],
    choices: { '--mode': MODES },
    details: `Restores every bucket of the backup except the state of connectors, unless --bucket selects one.
      The values become new writes. Nothing is written unless the whole backup is valid and fits the cluster.
      You can interrupt a restore and run it again at any peer. The exit code is 4 if --mode replace could not
      change a key of a first-writer-wins bucket.`,
    examples: [
      'config1 restore backups/ --prefix user: --dry-run',
      'config1 restore backups/ --bucket orders --mode replace',
    ],
  },

  async run(context) {
    const { cliSession, options } = context;
    const startedAt = performance.now();
    const plan = await prepare(context);
    const { client, source, header, prefix, replace, dryRun, timeoutMs } = plan;
    const backup = { location: source.location, id: header.id, createdAt: header.createdAt };
    if (!cliSession.json) {
      printDiagnostic(`reading ${source.location}, taken at ${new Date(header.createdAt).toISOString()}`);
    }
    const omitted = listOmitted(header).map(formatName).join(', ');
    if (omitted !== '') {
      printDiagnostic(`warning: this backup lacks these buckets, which an earlier one may have: ${omitted}`);
    }
    if (header.unreachable.length > 0 || header.unconfirmed.length > 0) {
      printDiagnostic('warning: this backup may lack the latest writes; "backup verify" shows why');
    }
    if (header.inconsistent) printDiagnostic(`warning: ${INCONSISTENT_WARNING}`);
    const job = new RestoreJob(plan);
    try {
      await job.verify();
      if (options['allowUnsynced'] !== true) {
        await waitUntilCaughtUp(client, [...plan.buckets.keys()], prefix, timeoutMs);
      }
      await job.write().catch((thrown: unknown) => {
        if (!dryRun) printDiagnostic('the restore is incomplete; to finish it, run it again');
        throw toRumeurError(thrown);
      });
    } finally {
      job.close();
    }
    const seconds = Math.round(performance.now() - startedAt) / 1000;
    const result = {
      backup,
      mode: replace ? 'replace' : 'missing',
      dryRun,
      ...summarize(job.reports),
      seconds,
    };
    await printResult(cliSession, result, () => formatReports(job.reports));
    if (!cliSession.json) {
      printDiagnostic(dryRun ? 'dry run: nothing was written' : `finished in ${formatSeconds(seconds)}`);
    }
    const refusedKeys = countOutcome(job.reports, 'immutable') + countOutcome(job.reports, 'oversized');
    return refusedKeys > 0 ? EXIT.refused : EXIT.done;
  },
};

/** Checks the options, and compares the header of the backup with the cluster. */
async function prepare(context: CommandContext): Promise<RestorePlan> {
  const { cliSession, options } = context;
  const mode = getMode(context, 'restore');
  const prefix = getTextOption(context, 'prefix');
  warnIfPattern(prefix);
  const { bucket, timeoutMs } = cliSession.options;
  const client = await cliSession.connect();
  const target = await findTarget(client, { bucket, prefix });
  const peer = await checkRange(client, { bucket: target, prefix });
  const source = await openSource(getArgument(context, 0), peer.cluster);
  if (source.warning !== undefined) printDiagnostic(`warning: ${formatName(source.warning)}`);
  const header = await readHeader(source.read());
  if (header.cluster !== peer.cluster && options['allowOtherCluster'] !== true) {
    throw new RumeurError(
      'CLUSTER_MISMATCH',
      `the backup belongs to cluster '${header.cluster}', but the peer is in cluster '${peer.cluster}'`,
      { hint: 'to restore it anyway, pass --allow-other-cluster' },
    );
  }
  const { targets, buckets } = await checkBuckets(client, header, { bucket, prefix }, target);
  const selectedNames = [...targets.keys()].map(toUserName);
  const partial = listMissing(header).find((name) => selectedNames.includes(name));
  if (mode === 'replace' && partial !== undefined) {
    throw new RumeurError('BACKUP_INVALID', `the backup lacks shards of the bucket '${partial}'`, {
      hint: 'nothing was written, because --mode replace would delete the keys of those shards. Use --mode missing, or another backup',
    });
  }
  const replace = mode === 'replace';
  const dryRun = options['dryRun'] === true;
  // Clusters with different names never link.
  const mayMeetOrigin = header.cluster === peer.cluster && options['originLost'] !== true;
  return {
    client,
    source,
    header,
    peer,
    targets,
    buckets,
    prefix,
    replace,
    dryRun,
    mayMeetOrigin,
    timeoutMs,
  };
}
