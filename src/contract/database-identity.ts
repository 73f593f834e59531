/**
 * Lets an adapter recognise the handles of one database. The property is not part of the public `Database`. Its
 * symbol is global, because the adapter and the database may come from different bundles.
 */
export const DATABASE_IDENTITY = Symbol.for('rumeur.databaseIdentity');

/** Returns one object for all buckets and sessions of a database. A wrapper without the property is its own. */
export function getDatabaseIdentity(handle: object): object {
  return (handle as { [DATABASE_IDENTITY]?: object })[DATABASE_IDENTITY] ?? handle;
}
