import type { VNode } from 'preact';
import type { HealthState } from '../../src/reporting/health/health-state.ts';

/** Returns the SVG path of a circle around the centre of the icon, as two arcs. */
const circle = (r: number): string => `M10 ${10 - r}a${r} ${r} 0 1 1 0 ${2 * r}a${r} ${r} 0 1 1 0 ${-2 * r}`;

const ICON_PATHS: Readonly<Record<HealthState, readonly [outline: string, filled: string]>> = {
  sync: [circle(8), circle(5)],
  idle: [circle(8), ''],
  behind: ['M10 2a8 8 0 1 1-8 8', circle(3.5)],
  down: [circle(8), 'M6.5 9h7v2h-7z'],
  conflict: ['M12 3a7.3 7.3 0 0 1 0 14z', 'M9 2a8 8 0 0 0 0 16z'],
  cut: ['M7 2.6a8 8 0 0 0 0 14.8M13 2.6a8 8 0 0 1 0 14.8', 'M9.3 1h1.4v4H9.3zm0 7h1.4v4H9.3zm0 7h1.4v4H9.3z'],
  fault: [circle(8), 'M9 5.5h2V11H9zm0 7h2v2H9z'],
};

/** The icon of a health state. It is decorative: the adjacent text carries the meaning. */
export function StatusIcon({
  state,
  size = 20,
}: {
  readonly state: HealthState;
  readonly size?: number;
}): VNode {
  const [outline, filled] = ICON_PATHS[state];
  return (
    <svg class={`status-icon is-${state}`} width={size} height={size} viewBox="0 0 20 20" aria-hidden="true">
      <path class="outline" d={outline} />
      <path d={filled} />
    </svg>
  );
}
