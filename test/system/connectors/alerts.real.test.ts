import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ROOT } from '../../tools/markdown.ts';
import { requireProgram } from '../../tools/programs.ts';

/** The connector moves to the next of its `states` every minute. */
test.each([
  { alerts: ['RumeurConnectorFailing'], states: ['retrying', 'waiting'], lag: 900, deadLetters: 0 },
  { alerts: ['RumeurConnectorLagging'], states: ['streaming'], lag: 301, deadLetters: 0 },
  { alerts: ['RumeurConnectorDeadLetters'], states: ['streaming'], lag: 0, deadLetters: 1 },
  { alerts: [], states: ['copying'], lag: 900, deadLetters: 0 },
])(
  '$alerts fire in the states $states',
  ({ alerts, states, lag, deadLetters }) => {
    const series = (name: string, label: string, read: (minute: number) => number): object => ({
      series: `rumeur_connector_${name}{job="rumeur",instance="a",connector="c"${label}}`,
      values: Array.from({ length: 20 }, (_, minute) => read(minute)).join(' '),
    });
    const rulesTest = {
      interval: '1m',
      input_series: [
        ...states.map((state, i) =>
          series('state', `,state="${state}"`, (minute) => (minute % states.length === i ? 1 : 0)),
        ),
        series('lag_seconds', '', () => lag),
        series('dead_letters', '', () => deadLetters),
      ],
      promql_expr_test: [
        {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: '15m',
          exp_samples: alerts.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
        },
      ],
    };
    const folder = mkdtempSync(join(tmpdir(), 'rumeur-'));
    const file = join(folder, 'rules.json');
    writeFileSync(
      file,
      JSON.stringify({ rule_files: [join(ROOT, 'docs/monitoring/alerts.yml')], tests: [rulesTest] }),
    );
    const result = spawnSync(requireProgram('promtool'), ['test', 'rules', file], { encoding: 'utf8' });
    rmSync(folder, { recursive: true });
    expect(result.status).toBe(0);
    expect(result.stderr).toBe('');
  },
  30_000,
);
