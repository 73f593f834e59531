import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.js';
import type { WriteSpread } from '../../simulator/flood-vs-tree/write-tracer.js';
import { parseScenario } from '../../simulator/flood-vs-tree/scenario.js';
import { ErrorMessage } from '../base/use-action.js';
import type { PageProps } from '../base/route.js';
import { StatusIcon } from '../base/status-icon.js';
import { formatDuration, pluralize } from '../base/format.js';
import { ScenarioForm } from './scenario-form.js';
import { useSimulation } from './use-simulation.js';
import { SideBySide } from './side-by-side.js';
import { formatCopies } from './view-model.js';

export function SimulatePage({ route: { query } }: PageProps): VNode {
  const scenario = useMemo(() => parseScenario(query), [query]);
  const { result, share, error, again } = useSimulation(scenario);
  const isBusy = share !== undefined;
  const answer = result && !isBusy ? summarizeResult(result) : undefined;
  const lanes = query['lanes'] === 'flood' ? 'flood' : 'tree';
  // Status queries and progress come all the time: they neither draw the pictures again, nor undo what is being typed.
  const form = useMemo(() => <ScenarioForm scenario={scenario} />, [scenario]);
  const pictures = useMemo(
    () => result && <SideBySide key={JSON.stringify(result.scenario)} result={result} lanes={lanes} />,
    [result, lanes],
  );
  return (
    <div class="simulate">
      <div class="headline">
        <StatusIcon state={error ? 'fault' : isBusy ? 'idle' : 'sync'} size={28} />
        <div aria-live="polite">
          <h1>
            {error
              ? 'The simulation has failed'
              : (answer?.sentence ?? `Simulating ${scenario.peers} peers…`)}
          </h1>
          <p>Simulated in this page, with the code that peers run. {answer?.detail}</p>
        </div>
        {error && (
          <button class="btn main" onClick={again}>
            Try again
          </button>
        )}
      </div>
      <ErrorMessage error={error} />
      {form}
      {isBusy && <progress aria-label="Simulating" value={share} />}
      <div aria-busy={isBusy}>{pictures}</div>
    </div>
  );
}

function summarizeResult({ scenario: { peers }, flood, tree }: BroadcastComparison): {
  sentence: string;
  detail: string;
} {
  const count = ({ needed, duplicates }: WriteSpread): number => needed.length + duplicates.length;
  const time = ({ needed }: WriteSpread): string => formatDuration(needed.at(-1)?.ms ?? 0);
  return {
    sentence: `Trees reach all ${peers} peers with ${formatCopies(count(tree))} of a write, flooding takes ${count(flood)}`,
    detail: `Trees need ${time(tree)} and ${pluralize(tree.announcements, 'small announcement')}, flooding ${time(flood)} and ${flood.announcements || 'none'}.`,
  };
}
