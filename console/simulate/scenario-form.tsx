import type { VNode } from 'preact';
import {
  SCENARIO_LIMITS,
  type BroadcastScenario,
  parseScenario,
  DEFAULT_SCENARIO,
} from '../../simulator/flood-vs-tree/scenario.ts';
import { updateQuery, href } from '../base/route.ts';

const FIELDS = [
  ['peers', 'Peers'],
  ['links', 'Links per peer'],
  ['loss', 'Loss (%)'],
  ['cut', 'Partition (s)'],
  ['seed', 'Seed'],
] as const;

const PRESETS: Readonly<Record<string, Partial<BroadcastScenario>>> = {
  'small cluster': { peers: 6, links: 3 },
  'no faults': {},
  'lossy network': { loss: 30 },
  partition: { links: 3, cut: 5 },
  'large cluster': { peers: 60 },
};

/**
 * Converts a scenario to query parameters. Default values are included too, so that a saved URL still gives
 * the same scenario if the defaults change.
 */
const toQuery = (scenario: BroadcastScenario): Record<string, string> =>
  Object.fromEntries(FIELDS.map(([name]) => [name, String(scenario[name])]));

export function ScenarioForm({ scenario }: { readonly scenario: BroadcastScenario }): VNode {
  const change = (name: keyof BroadcastScenario, field: HTMLInputElement): void => {
    const next = parseScenario({ ...toQuery(scenario), [name]: field.value });
    // Write the clamped value back to the field. If clamping restores the previous value, the URL does not
    // change and the field is not re-rendered.
    field.valueAsNumber = next[name];
    updateQuery(toQuery(next));
  };
  return (
    <div class="scenario" role="group" aria-label="Scenario">
      {FIELDS.map(([name, label]) => {
        const [min, max] = SCENARIO_LIMITS[name];
        return (
          <label key={name}>
            <small>{label}</small>
            <input
              type="number"
              min={Math.min(min, scenario[name])}
              max={max}
              value={scenario[name]}
              onChange={({ currentTarget }) => change(name, currentTarget)}
            />
          </label>
        );
      })}
      <p class="actions">
        <small>Presets</small>
        {Object.entries(PRESETS).map(([title, preset]) => (
          <a
            key={title}
            class="btn small"
            href={href(['simulate'], toQuery({ ...DEFAULT_SCENARIO, ...preset }))}
          >
            {title}
          </a>
        ))}
      </p>
    </div>
  );
}
