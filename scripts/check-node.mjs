// Importing this module ends the process if Node.js is too old. Node.js 12 must be able to parse it.
// cli.js has the same check, because the package does not contain this folder.
const [major] = process.versions.node.split('.').map(Number);
if (major < 26) {
  console.error(
    `Rumeur needs Node.js 26 or later, but this is ${process.version}: install a newer one from https://nodejs.org.`,
  );
  process.exit(1);
}
