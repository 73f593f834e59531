import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ROOT } from '../../tools/markdown.js';
import { requireProgram } from '../../tools/programs.js';

/** Each row: the alerts that fire, the state at each minute in rotation, the lag and the dead letters. */
test.each([
  [['RumeurConnectorFailing'], ['retrying', 'waiting'], 900, 0],
  [['RumeurConnectorLagging'], ['streaming'], 301, 0],
  [['RumeurConnectorDeadLetters'], ['streaming'], 0, 1],
  [[], ['copying'], 900, 0],
])(
  '%j fire in the states %j',
  (alerts, states, lag, deadLetters) => {
    const series = (name: string, label: string, read: (minute: number) => number): object => ({
      series: `rumeur_connector_${name}{job="rumeur",instance="a",connector="c"${label}}`,
      values: Array.from({ length: 20 }, (_, minute) => read(minute)).join(' '),
    });
    const rulesTest = {
      interval: '1m',
      input_series: [
        ...states.map((state, i) =>
          series('state', `,state="${state}"`, (minute) => Number(minute % states.length === i)),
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
