import { listSampledPeers, MEASURES, type SoakMeasure, type SoakSample } from './samples.ts';

const COLUMNS = 2;
const PANEL = { width: 366, height: 160 };
const PLOT = { left: 44, top: 34, width: 296, height: 100 };
const COLOURS = ['#6366f1', '#d97706'];
/** The chart has its own background, because the theme of a page can differ from that of the browser. */
const STYLE = [
  'svg{font:13px system-ui,sans-serif;fill:#1f2937}rect{fill:#fff}polyline,path{fill:none}path{stroke:#9ca3af}',
  '@media(prefers-color-scheme:dark){svg{fill:#e5e7eb}rect{fill:#111827}}',
].join('');

/** Draws one panel for each measure as SVG, with one line for each peer. */
export function formatSoakChart(samples: readonly SoakSample[], minutes: number): string {
  const legend = listSampledPeers(samples).map(
    (peer, i) => `<text y="${20 * (i + 1)}" fill="${COLOURS[i]}">Peer ${peer}</text>`,
  );
  const panels = [...MEASURES.map((measure) => drawPanel(measure, samples, minutes)), legend.join('')];
  const placed = panels.map((panel, i) => {
    const x = PLOT.left + (i % COLUMNS) * PANEL.width;
    const y = PLOT.top + Math.floor(i / COLUMNS) * PANEL.height;
    return `<g transform="translate(${x} ${y})">${panel}</g>`;
  });
  const width = COLUMNS * PANEL.width;
  const height = Math.ceil(panels.length / COLUMNS) * PANEL.height;
  const size = `width="${width}" height="${height}"`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" ${size} role="img">`,
    `<title>Resource usage during ${minutes} minutes of deploys</title>`,
    `<style>${STYLE}</style><rect ${size} rx="6"/>`,
    ...placed,
    '</svg>\n',
  ].join('\n');
}

function drawPanel({ field, title }: SoakMeasure, samples: readonly SoakSample[], minutes: number): string {
  const { width, height } = PLOT;
  const highest = Math.ceil(Math.max(...samples.map((sample) => sample[field])));
  const toPoint = (sample: SoakSample): string => {
    const x = (width * sample.minute) / minutes;
    const y = height * (1 - sample[field] / highest);
    return `${x.toFixed(1)},${y.toFixed(1)}`;
  };
  const lines = listSampledPeers(samples).map((name, i) => {
    const points = samples.filter(({ peer }) => peer === name).map(toPoint);
    return `<polyline stroke="${COLOURS[i]}" points="${points.join(' ')}"/>`;
  });
  const ticks = [1 / 3, 2 / 3, 1].map((share) => {
    const label = `${Math.round(share * minutes)} min`;
    return `<text x="${Math.round(share * width)}" y="${height + 16}" text-anchor="middle">${label}</text>`;
  });
  return [
    `<text y="-12" font-weight="600">${title}</text>`,
    `<path d="M0 0V${height}H${width}"/>`,
    `<text x="-6" y="5" text-anchor="end">${highest}</text>`,
    `<text x="-6" y="${height + 5}" text-anchor="end">0</text>`,
    ...ticks,
    ...lines,
  ].join('');
}
