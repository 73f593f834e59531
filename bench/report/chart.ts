import { formatNumber, type SeriesSummary } from '../harness/stats.ts';

export interface ChartPanel {
  readonly title: string;
  /** By default, only the first bar is highlighted. */
  readonly bars: readonly (SeriesSummary & { readonly name: string; readonly isHighlighted?: boolean })[];
}

const COLUMNS = 2;
const PANEL_WIDTH = 360;
const MARGIN = 12;
const NAME_WIDTH = 66;
const VALUE_WIDTH = 74;
const BAR_HEIGHT = 15;
const TEXT_BASELINE = 12;
const VALUE_GAP = 5;
const BAR_PITCH = 20;
const TITLE_HEIGHT = 24;
/** The chart has its own background, because the theme of a page can differ from that of the browser. */
const STYLE = [
  'svg{font:13px system-ui,sans-serif;fill:#1f2937}.t{font-weight:600}.p{fill:#fff}',
  '.a{fill:#6366f1}.b{fill:#9ca3af}path{stroke:#1f2937}',
  '@media(prefers-color-scheme:dark){svg{fill:#e5e7eb}.p{fill:#111827}.b{fill:#6b7280}path{stroke:#e5e7eb}}',
].join('');

/** Draws panels of bars as SVG. A bar shows the median, and a line the lowest and highest round. */
export function formatBarChart(title: string, panels: readonly ChartPanel[], nameWidth = NAME_WIDTH): string {
  const shapes: string[] = [];
  let top = MARGIN;
  for (let first = 0; first < panels.length; first += COLUMNS) {
    const row = panels.slice(first, first + COLUMNS);
    for (const [i, panel] of row.entries()) {
      shapes.push(
        `<g transform="translate(${MARGIN + i * PANEL_WIDTH} ${top})">${drawPanel(panel, nameWidth)}</g>`,
      );
    }
    const barCount = Math.max(...row.map(({ bars }) => bars.length));
    top += TITLE_HEIGHT + BAR_PITCH * barCount + MARGIN;
  }
  const width = COLUMNS * PANEL_WIDTH + MARGIN;
  const size = `width="${width}" height="${top}"`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${top}" ${size} role="img">`,
    `<title>${title}</title><style>${STYLE}</style><rect class="p" ${size} rx="6"/>`,
    ...shapes,
    '</svg>\n',
  ].join('\n');
}

function drawPanel({ title, bars }: ChartPanel, nameWidth: number): string {
  const barWidth = PANEL_WIDTH - nameWidth - VALUE_WIDTH;
  const highest = Math.max(...bars.map(({ max }) => max));
  const toWidth = (value: number): number => (value > 0 ? Math.ceil((barWidth * value) / highest) : 0);
  const shapes = bars.map(({ name, median, min, max, isHighlighted }, i) => {
    const y = TITLE_HEIGHT + i * BAR_PITCH;
    const style = (isHighlighted ?? i === 0) ? 'a' : 'b';
    return [
      `<text y="${y + TEXT_BASELINE}">${name}</text>`,
      `<rect class="${style}" x="${nameWidth}" y="${y}" width="${toWidth(median)}" height="${BAR_HEIGHT}"/>`,
      `<path d="M${nameWidth + toWidth(min)} ${y + BAR_HEIGHT / 2}H${nameWidth + toWidth(max)}"/>`,
      `<text x="${nameWidth + toWidth(max) + VALUE_GAP}" y="${y + TEXT_BASELINE}">${formatNumber(median)}</text>`,
    ].join('');
  });
  return `<text class="t" y="14">${title}</text>${shapes.join('')}`;
}
