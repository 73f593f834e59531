import type { Problem } from '../run/suite.ts';
import type { ReadResult, TemplateKey, PeerData } from './peer-group-protocol.ts';

/** The keys of the template (the data that every case starts with), and their expected values. */
export interface Expected {
  readonly filled: readonly TemplateKey[];
  /** The expected value of each key, as JSON text. */
  readonly texts: readonly (string | null)[];
}

/**
 * Compares a peer's data with the template.
 * @param lostKeys keys whose latest record has been destroyed at every peer
 */
export function checkPeerData(
  { filled, texts }: Expected,
  { values, others }: PeerData,
  lostKeys: ReadonlySet<string>,
): { problems: Problem[]; isChanged: boolean } {
  const wrong = new Map<string, string[]>();
  let isChanged = false;
  for (const [i, templateKey] of filled.entries()) {
    const wanted = texts[i] ?? null;
    const result = values[i] ?? { text: null };
    if ('text' in result && result.text === wanted) continue;
    isChanged = true;
    const name = templateKey.key.join(' ');
    if (lostKeys.has(name) && isEarlierValue(templateKey, result, wanted)) continue;
    let kind = 'wrong value';
    if ('code' in result) kind = 'not readable';
    else if (result.text === null) kind = 'lost';
    const text = `${name}: ${JSON.stringify(result).slice(0, 60)}`;
    wrong.set(kind, [...(wrong.get(kind) ?? []), text]);
  }
  if (others.length > 0) wrong.set('unknown key', [...others]);
  const problems = [...wrong].map(([kind, list]) => ({
    kind,
    text: `${list.length}: ${list.slice(0, 3).join('; ')}`,
  }));
  return { problems, isChanged };
}

/**
 * Returns true if a key holds one of its earlier values, or has no value. Only these two results are
 * acceptable for a key that lost its latest record.
 */
function isEarlierValue(
  { key: [bucket], texts }: TemplateKey,
  result: ReadResult,
  wanted: string | null,
): boolean {
  if ('code' in result) return false;
  const { text } = result;
  if (text === null || texts.includes(text)) return true;
  const found: unknown = JSON.parse(text);
  const all: unknown = JSON.parse(wanted ?? 'null');
  if (bucket === 'sums') return typeof found === 'number' && found > 0 && found < Number(all);
  if (!Array.isArray(found) || !Array.isArray(all)) return false;
  return found.every((element) => all.includes(element));
}
