import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { listBackups } from '../../../src/backup/targets/locations.ts';
import { ROOT } from '../../tools/markdown.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { requireProgram } from '../../tools/programs.ts';
import { SmallDisk } from '../../tools/small-disk.ts';
import {
  listPartial,
  verifyAll,
  waitForFailure,
  waitForSuccess,
} from '../../integration/backup/schedule/helpers.ts';

jest.setTimeout(120_000);
let cluster: Cluster;
let disk: SmallDisk | undefined;
beforeEach(() => void (cluster = new Cluster()));
afterEach(async () => {
  await cluster.stop();
  disk?.unmount();
  disk = undefined;
});

const testWithDisk = SmallDisk.canMount() ? test : test.skip;
testWithDisk('a full disk fails the backup, keeps the earlier one and leaves no partial file', async () => {
  disk = SmallDisk.mount(1);
  disk.fill(300_000);
  const to = disk.path;
  const a = await cluster.start('a', { port: 0, backup: { to, everyMs: 1000, keep: 1 } });
  await a.set('city', 'Lyon');
  await waitForSuccess(a, Date.now());
  await a.set('large', randomBytes(700_000).toString('base64'));
  await waitForFailure(a, 'DISK_FULL');
  await a.kill('SIGTERM');
  const before = await listBackups(to);
  expect(await verifyAll(to)).toEqual([1]);
  expect(listPartial(to)).toEqual([]);

  cluster.configure('a', { port: 0 });
  await a.start();
  const manual = await cli(['--url', a.url, 'backup', 'create', before[0]?.location ?? '']);
  expect(manual.stderr).toContain('the disk is full');
  expect(await verifyAll(to)).toEqual([1]);
  expect(listPartial(to)).toEqual([]);
});

test.each([
  ['RumeurBackupNeverSucceeded', 'Inf', 0],
  ['RumeurBackupOld', '7201', 0],
  ['RumeurBackupFailing', '7200', 1],
])('only %s fires for an age of %s s', (alert, age, failing) => {
  const values = { age_seconds: age, interval_seconds: 3600, failing };
  const file = join(cluster.folder, 'rules.json');
  const rulesTest = {
    interval: '1m',
    input_series: Object.entries(values).map(([name, value]) => ({
      series: `rumeur_backup_${name}{job="rumeur",instance="a"}`,
      values: Array.from({ length: 40 }, () => value).join(' '),
    })),
    promql_expr_test: [
      {
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
        eval_time: '35m',
        exp_samples: [{ labels: `{alertname="${alert}"}`, value: 1 }],
      },
    ],
  };
  const rules = join(ROOT, 'docs/monitoring/alerts.yml');
  writeFileSync(file, JSON.stringify({ rule_files: [rules], tests: [rulesTest] }));
  const result = spawnSync(requireProgram('promtool'), ['test', 'rules', file], { encoding: 'utf8' });
  expect(result.status).toBe(0);
  expect(result.stderr).toBe('');
});
