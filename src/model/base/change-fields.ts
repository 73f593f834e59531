/*
 * The part of a patch that peers and clients share. It works on JSON text, because parsing the object would round its
 * long integers, and reorder numeric names.
 */
import type { PatchOp } from '../write-op.ts';
import { RumeurError } from './errors.ts';
import { describeJsonType, formatProperty, readName, splitJson } from './json-text.ts';

export const BASE_OUTDATED = { reason: 'base-outdated' } as const;

/** Whether a patch has failed only because of its `base`, so that the client should validate it again. */
export const isBaseOutdated = ({ details }: RumeurError): boolean =>
  details?.['reason'] === BASE_OUTDATED.reason;

/**
 * Returns the text of an object with the changes of a patch. A changed field keeps its position.
 * @throws RumeurError `VALUE_INVALID` unless `current` is an object
 */
export function changeFields({ key, patch }: Pick<PatchOp, 'key' | 'patch'>, current: string): string {
  if (!current.startsWith('{')) throw createNoObjectError(key, current);
  const changes = new Map(patch);
  const properties: string[] = [];
  const applyChange = (name: string): void => {
    const text = changes.get(name);
    if (text) properties.push(formatProperty(name, text));
    // A second property of that name is dropped.
    changes.set(name, null);
  };
  for (const property of splitJson(current)) {
    const name = readName(property);
    if (changes.has(name)) applyChange(name);
    else properties.push(property);
  }
  for (const [name] of patch) applyChange(name);
  return `{${properties.join(',')}}`;
}

export const createNothingToPatchError = (key: string): RumeurError =>
  new RumeurError('NOT_FOUND', `cannot patch '${key}': the key has no value`, {
    hint: 'create the object with set',
    details: { key },
  });

const createNoObjectError = (key: string, current: string): RumeurError =>
  new RumeurError(
    'VALUE_INVALID',
    `cannot patch '${key}': its value is ${describeJsonType(current)}, not an object`,
    {
      hint: 'replace the value with set',
    },
  );
