/**
 * Detects the columns that would change a value. PostgreSQL rounds a number or a time to fit its column, and
 * reports nothing. So each field is read as a *wide* type that loses nothing, and compared in that type.
 */

/** A column of the target table. */
export interface PostgresColumn {
  readonly name: string;
  /** The declared type, such as `numeric(10,2)[]`. */
  readonly type: string;
  /** The type without domains, arrays and modifiers, such as `numeric`. */
  readonly baseType: string;
  readonly isArray: boolean;
  readonly isComposite: boolean;
  /** Whether an insert must give it a value. */
  readonly isRequired: boolean;
  /** The result of `selectShape` when the column was read. */
  readonly shape: string;
}

const FLOAT_TYPES = ['real', 'double precision'];
const NUMBER_TYPES = ['smallint', 'integer', 'bigint', 'money', ...FLOAT_TYPES];
const TEXT_TYPES = ['character varying', 'bpchar', 'name', '"char"'];
const TIME_TYPE = /^(date|interval|time(stamp)? with(out)? time zone)$/;
/** Even the wide types drop these parts of a time, so the check searches the text of the field for them. */
const BELOW_MICROSECONDS = '[.][0-9]{6}0*[1-9]';
/** A sign after the time, followed by an offset that is not zero. */
const OFFSET_FROM_UTC = ':[0-9. a-z]+[+-] *[0:]*[1-9]';
const END_OF_TIME = ':[0-9. ]+([ap]m *)?';
const UTC_NAMES = 'z|zulu|(etc/)?(utc?|gmt)';
/** A whole word that means UTC, a half of the day or an era. */
const HARMLESS_WORD = `(${UTC_NAMES}|[ap]m|ad|bc)(?![a-z])`;
/** Any other word after the time names a zone. */
const ZONE_NAME = `${END_OF_TIME}(?!${HARMLESS_WORD})[a-z]`;
/** Three parts with dashes or slashes between them, such as `2026-01-31` or `31/jan/2026`. */
const CALENDAR_DATE = '[0-9][-/][0-9a-z]+[-/][0-9]';

export const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** Returns an expression whose value changes whenever a column of the table does. */
export const selectShape = (table: string): string =>
  `(SELECT array_agg((attname, atttypid, atttypmod, attnotnull, atthasdef) ORDER BY attnum)::text
    FROM pg_attribute WHERE attrelid = ${table}::regclass AND attnum > 0)`;

/**
 * Selects a `PostgresColumn` for each column of the table `$1`. The recursion unwraps domains (`typtype` 'd') and
 * arrays (`typcategory` 'A') until it reaches the base type.
 */
export const SELECT_COLUMNS = `WITH RECURSIVE types (attnum, id, "isArray") AS (
    SELECT attnum, atttypid, false FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0
    UNION ALL
    SELECT attnum, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, "isArray" OR typcategory = 'A'
    FROM types JOIN pg_type ON oid = id WHERE typtype = 'd' OR typcategory = 'A'
  )
  SELECT attname AS name, format_type(atttypid, atttypmod) AS type, format_type(id, -1) AS "baseType",
    "isArray", typtype = 'c' AS "isComposite", ${selectShape('$1')} AS shape,
    attnotnull AND NOT atthasdef AND attidentity = '' AS "isRequired"
  FROM types JOIN pg_type ON oid = id JOIN pg_attribute USING (attnum)
  WHERE attrelid = $1::regclass AND typtype <> 'd' AND typcategory <> 'A' ORDER BY attnum`;

function widen(baseType: string): string {
  if (NUMBER_TYPES.includes(baseType)) return 'numeric';
  if (TEXT_TYPES.includes(baseType)) return 'text';
  return baseType === 'date' ? 'timestamp without time zone' : baseType;
}

export function toWideType({ baseType, isArray }: PostgresColumn): string {
  const wideType = widen(baseType);
  return isArray ? `${wideType}[]` : wideType;
}

export const canChangeValue = (column: PostgresColumn): boolean =>
  column.type !== toWideType(column) || column.isComposite || TIME_TYPE.test(column.baseType);

/**
 * Returns the condition that a column would store its field unchanged. The statement
 * must provide the fields twice: as the `jsonb` object `source.fields`, and in wide types as the row `wide`.
 */
export function buildFitCheck(column: PostgresColumn): string {
  // The options allow only word characters in the name of a column.
  const { name, baseType } = column;
  const stored = `wide.${quote(name)}::${column.type}`;
  // The attributes of a composite type have no wide form.
  if (column.isComposite) {
    return `coalesce(to_jsonb(${stored}), 'null') @> coalesce(source.fields -> '${name}', 'null')`;
  }
  // A cast from a float to numeric would round.
  const widened = FLOAT_TYPES.includes(baseType) ? stored : `${stored}::${toWideType(column)}`;
  // Some types, such as json, have no equality operator.
  const equality = `to_jsonb(ROW(${widened})) = to_jsonb(ROW(wide.${quote(name)}))`;
  if (!TIME_TYPE.test(baseType)) return equality;
  const dropped = [BELOW_MICROSECONDS];
  if (widen(baseType).endsWith('without time zone')) dropped.push(OFFSET_FROM_UTC, ZONE_NAME);
  if (baseType.startsWith('time ')) dropped.push(CALENDAR_DATE);
  return `${equality} AND coalesce(source.fields ->> '${name}', '') !~* '${dropped.join('|')}'`;
}
