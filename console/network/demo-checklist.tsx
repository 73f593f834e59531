import type { VNode } from 'preact';
import type { DemoTopology, ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';

interface Props {
  readonly clusterStatus: ClusterStatus;
  readonly demo: DemoTopology;
}

interface Step {
  readonly title: string;
  readonly instructions: string;
  readonly isPerformed: (props: Props) => boolean;
}

const STEPS: readonly Step[] = [
  {
    title: 'Write',
    instructions: 'Press Write and watch the write spread. Each peer stores its own copy.',
    isPerformed: ({ clusterStatus }) => clusterStatus.writes.length > 0,
  },
  {
    title: 'Partition the network',
    instructions:
      'Drag across links to cut them, or open a peer. Write the same key in carts on both sides, then heal the links.',
    isPerformed: ({ demo }) => demo.links.some(({ cut }) => cut),
  },
  {
    title: 'Stop a peer',
    instructions: 'Open a peer and kill it. Write more keys, restart the peer, and watch it catch up.',
    isPerformed: ({ demo }) => demo.peers.some(({ state }) => state === 'stopped' || state === 'killed'),
  },
];

/** The completed steps. They are stored at module level so that they survive navigation to another page. */
const done = new Set<string>();

/**
 * Suggests things to try in a demo. A step is checked off automatically, even if the user performs it from a
 * terminal.
 */
export function DemoChecklist(props: Props): VNode | null {
  for (const { title, isPerformed } of STEPS) {
    if (isPerformed(props)) done.add(title);
  }
  if (done.size === STEPS.length) return null;
  return (
    <section aria-label="Things to try">
      <h2>Try</h2>
      <ol class="steps">
        {STEPS.map(({ title, instructions }, i) => (
          <li key={title}>
            <span class="soft">
              {done.has(title) ? (
                <>
                  ✓<span class="visually-hidden">done</span>
                </>
              ) : (
                i + 1
              )}
            </span>
            <p>
              <b>{title}</b> <span class="soft">{instructions}</span>
            </p>
          </li>
        ))}
      </ol>
    </section>
  );
}
