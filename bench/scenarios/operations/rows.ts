/** Lists what the benchmark measures. A case is an operation with one size and one number of callers. A row is a case through one access. */
import { toRow } from '../../report/figures.ts';
import type { RowSpec } from '../../report/result-table.ts';
import { ITEM_STORE_OPERATIONS } from './adapters/item-stores.ts';
import { NEXT_OPERATIONS } from './adapters/next.ts';
import { RATE_LIMIT_OPERATIONS } from './adapters/rate-limits.ts';
import { SESSION_OPERATIONS } from './adapters/sessions.ts';
import { SOCKET_IO_OPERATIONS } from './adapters/socket-io.ts';
import type { RivalAccess, RumeurAccess } from './callers/open-access.ts';
import { COLLECTION_OPERATIONS } from './catalog/collections.ts';
import { COMMAND_OPERATIONS } from './catalog/commands.ts';
import { CONSENSUS_OPERATIONS } from './catalog/consensus.ts';
import { MESSAGE_OPERATIONS } from './catalog/messages.ts';
import { READ_OPERATIONS } from './catalog/reads.ts';
import { WRITE_OPERATIONS } from './catalog/writes.ts';
import type { Operation } from './operation.ts';

export const SCENARIO = 'operations';

const OPERATIONS: readonly Operation[] = [
  ...READ_OPERATIONS,
  ...WRITE_OPERATIONS,
  ...COLLECTION_OPERATIONS,
  ...MESSAGE_OPERATIONS,
  ...CONSENSUS_OPERATIONS,
  ...COMMAND_OPERATIONS,
  ...SESSION_OPERATIONS,
  ...RATE_LIMIT_OPERATIONS,
  ...ITEM_STORE_OPERATIONS,
  ...SOCKET_IO_OPERATIONS,
  ...NEXT_OPERATIONS,
];

/** Many callers come first, because their calls warm up the JIT compiler for the lone one. */
const CALLERS = { small: [16, 1], large: [4, 1] };

export interface OperationCase {
  /** The position of the operation, for `findOperation`. */
  readonly operation: number;
  readonly magnitude: keyof typeof CALLERS;
  readonly callers: number;
  readonly rival: RivalAccess;
  readonly rows: readonly OperationRow[];
}

export interface OperationRow {
  readonly access: RumeurAccess;
  /** The access, or the adapter if there is one. */
  readonly interface: string;
  /** The operation, with the access if `interface` does not name it. */
  readonly title: string;
  readonly figure: string;
}

export function findOperation(position: number): Operation {
  const operation = OPERATIONS[position];
  if (!operation) throw new Error(`there is no operation ${position}`);
  return operation;
}

/** Returns the size of the input in its unit, or 1 if the operation has no input. */
export function getSize({ operation, magnitude }: OperationCase, scale: number): number {
  const { input } = findOperation(operation);
  return input ? Math.ceil(scale * input[magnitude]) : 1;
}

function listAccesses({ adapter, library, client, http, cli }: Operation): RumeurAccess[] {
  // An adapter makes the same calls through `openShared` as through the client.
  if (adapter !== undefined) return ['embedded', 'client'];
  const offers = { embedded: library, openShared: library, client: library ?? client, http, cli };
  return (Object.keys(offers) as RumeurAccess[]).filter((access) => offers[access]);
}

function listRows(operation: Operation, magnitude: string, callers: number): OperationRow[] {
  const { name, adapter, input } = operation;
  const size = input ? `, ${magnitude}` : '';
  const load = callers === 1 ? '1 caller' : `${callers} callers`;
  return listAccesses(operation).map((access) => {
    const title = adapter === undefined ? name : `${name} (${access})`;
    const shownInterface = adapter ?? access;
    return {
      access,
      interface: shownInterface,
      title,
      figure: `${shownInterface}: ${title}${size}, ${load}`,
    };
  });
}

function listCases(operation: Operation, position: number): OperationCase[] {
  const magnitudes = operation.input ? (['small', 'large'] as const) : (['small'] as const);
  const rival = operation.etcd ? 'etcd' : 'redis';
  return magnitudes.flatMap((magnitude) =>
    (operation.callers ?? CALLERS[magnitude]).map((callers) => {
      const rows = listRows(operation, magnitude, callers);
      return { operation: position, magnitude, callers, rival, rows };
    }),
  );
}

export const CASES: readonly OperationCase[] = OPERATIONS.flatMap(listCases);

export function toRowSpec(row: OperationRow, against: RivalAccess | 'before'): RowSpec {
  const { figure } = row;
  const compared = { scenario: SCENARIO, figure, label: figure, better: 'more', against: [against] } as const;
  return { ...toRow(compared, against), interface: row.interface };
}

export const OPERATION_ROWS: readonly RowSpec[] = CASES.flatMap(({ rows, rival }) =>
  rows.flatMap((row) => [toRowSpec(row, 'before'), toRowSpec(row, rival)]),
);

/** Returns the name under which a round stores the microseconds of CPU time for one call. */
export const toCpuFigure = (figure: string): string => `${figure}, CPU`;
