/** The header line, the records, and the trailer line. */
const COMPLETE_EXPORT = /^\{"rumeurExport":[^\n]*\n([^]*)\{"rumeurExportEnd":[^\n]*\n?$/;

/** Returns the records of an NDJSON export: everything between its header and its trailer. */
export function extractRecords(text: string): string {
  const records = COMPLETE_EXPORT.exec(text)?.[1];
  if (records === undefined) throw new Error(`not a complete export: ${text.slice(0, 200)}`);
  return records;
}
