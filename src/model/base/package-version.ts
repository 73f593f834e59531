/** The version of this package; a constant, as bundles have no package.json beside them that is ours. */
export const VERSION = '0.1.0';
