import type { LimitWarning } from '../../contract/schemas/shared-reply-fields.ts';
import { CAPACITIES, isCapacity, WARNING_USAGE } from '../../model/base/table-definitions.ts';
import type { TableUsage } from '../../model/base/table-registry.ts';

/** Returns a warning for each capacity that is close to its limit. */
export function listLimitWarnings(tables: readonly TableUsage[]): LimitWarning[] {
  const warnings: LimitWarning[] = [];
  for (const table of tables) {
    const { name, usage } = table;
    if (!isCapacity(name) || usage < WARNING_USAGE) continue;
    const { subject, remedy } = CAPACITIES[name];
    const message = `${Math.floor(usage * 100)}% of the limit on ${subject} is in use (${describeSize(table)})`;
    warnings.push({ table: name, usage, message, hint: remedy });
  }
  return warnings;
}

function describeSize({ name, size, limit, usage }: TableUsage): string {
  const text = `${name}: ${size} of ${limit}`;
  const countsShare = usage > size / limit;
  return countsShare ? `${text}, of which one caller may use half` : text;
}
