// Importing this module ends the process if Node.js is too old. Node.js 12 must be able to parse it.
// cli.js has the same check, because the package does not contain this folder.
const [major, minor] = process.versions.node.split('.').map(Number);
const isSupported = (major === 20 && minor >= 19) || (major === 22 && minor >= 12) || major > 22;
if (!isSupported) {
  console.error(
    `Rumeur needs Node.js 20.19+ or 22.12+, but this is ${process.version}: install a newer one from https://nodejs.org.`,
  );
  process.exit(1);
}
