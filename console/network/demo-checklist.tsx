import type { VNode } from 'preact';
import type { DemoTopology, ClusterStatus } from '../../src/contract/schemas/diagnostics.js';

interface Props {
  readonly clusterStatus: ClusterStatus;
  readonly demo: DemoTopology;
}

const STEPS: readonly (readonly [title: string, how: string, isSeen: (props: Props) => boolean])[] = [
  [
    'Write',
    'Press Write, and watch it travel. Each peer has a copy of its own.',
    ({ clusterStatus }) => clusterStatus.writes.length > 0,
  ],
  [
    'Cut the network',
    'Draw a line across links, or open a peer. Write the same key in carts on both sides, and heal.',
    ({ demo }) => demo.links.some(({ cut }) => cut),
  ],
  [
    'Stop a peer',
    'Open it, and kill it. Write on, start it, and see it catch up.',
    ({ demo }) => demo.peers.some(({ state }) => state === 'stopped' || state === 'killed'),
  ],
];

/** Also while another page is shown. */
const done = new Set<string>();

/** Things to try in a demo. They tick themselves off, also when they are done from a terminal. */
export function DemoChecklist(props: Props): VNode | null {
  for (const [title, , isSeen] of STEPS) if (isSeen(props)) done.add(title);
  if (done.size === STEPS.length) return null;
  return (
    <section aria-label="Things to try">
      <h2>Try</h2>
      <ol class="steps">
        {STEPS.map(([title, how], i) => (
          <li key={title}>
            <span class="soft">
              {done.has(title) ? (
                <>
                  ✓<span class="unseen">done</span>
                </>
              ) : (
                i + 1
              )}
            </span>
            <p>
              <b>{title}</b> <span class="soft">{how}</span>
            </p>
          </li>
        ))}
      </ol>
    </section>
  );
}
