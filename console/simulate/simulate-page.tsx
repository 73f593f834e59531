import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.ts';
import type { WriteSpread } from '../../simulator/flood-vs-tree/write-tracer.ts';
import { parseScenario } from '../../simulator/flood-vs-tree/scenario.ts';
import { ErrorMessage } from '../base/use-action.tsx';
import type { PageProps } from '../base/route.ts';
import { StatusIcon } from '../base/status-icon.tsx';
import { formatDuration, pluralize } from '../../src/reporting/format.ts';
import { ScenarioForm } from './scenario-form.tsx';
import { useSimulation } from './use-simulation.ts';
import { SideBySide } from './side-by-side.tsx';
import { formatCopies } from './view-model.ts';

export function SimulatePage({ route: { query } }: PageProps): VNode {
  const scenario = useMemo(() => parseScenario(query), [query]);
  const { result, share, error, retry } = useSimulation(scenario);
  const isBusy = share !== undefined;
  const summary = result && !isBusy ? summarizeResult(result) : undefined;
  const lanes = query['lanes'] === 'flood' ? 'flood' : 'tree';
  // Memoize, so that status polls and progress updates neither redraw the maps nor reset the user's input.
  const form = useMemo(() => <ScenarioForm scenario={scenario} />, [scenario]);
  const maps = useMemo(
    () => result && <SideBySide key={JSON.stringify(result.scenario)} result={result} lanes={lanes} />,
    [result, lanes],
  );
  const state = isBusy ? 'idle' : 'sync';
  const headline = summary?.sentence ?? `Simulating ${scenario.peers} peers…`;
  return (
    <div class="simulate">
      <div class="headline">
        <StatusIcon state={error ? 'fault' : state} size={28} />
        <div aria-live="polite">
          <h1>{error ? 'The simulation failed' : headline}</h1>
          <p>Simulated in your browser with the real replication code. {summary?.detail}</p>
        </div>
        {error && (
          <button class="btn main" onClick={retry}>
            Try again
          </button>
        )}
      </div>
      <ErrorMessage error={error} />
      {form}
      {isBusy && <progress aria-label="Simulating" value={share} />}
      <div aria-busy={isBusy}>{maps}</div>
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
    sentence: `Broadcast trees reach all ${peers} peers with ${formatCopies(count(tree))} of a write; flooding needs ${count(flood)}`,
    detail: `Trees take ${time(tree)} and ${pluralize(tree.announcements, 'small announcement')}. Flooding takes ${time(flood)} and ${flood.announcements || 'no'} announcements.`,
  };
}
