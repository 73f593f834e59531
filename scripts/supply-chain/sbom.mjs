// Prints what is shipped in CycloneDX: npm's own list, cut down. Its `--omit=dev` would lose what is bundled, and all that a tool uses too.
import { askNpm, readJson, readPackages } from './packages.mjs';

const packages = readPackages().filter(({ isShipped }) => isShipped);
const shipped = new Map(packages.map((one) => [one.id, one]));
const bundled = packages.filter(({ isBundled }) => isBundled).map(({ id }) => id);
const { name, dependencies } = readJson('package.json');
const direct = packages
  .filter(({ folder }) => folder.replace('node_modules/', '') in dependencies)
  .map(({ id }) => id);

const bom = askNpm(['sbom', '--sbom-format=cyclonedx', '--package-lock-only'], ['components']);

function componentOf({ id, licence }) {
  const component = bom.components.find((one) => one['bom-ref'] === id);
  if (!component) throw new Error(`npm sbom does not list ${id}`);
  const properties = component.properties.filter(({ name }) => name !== 'cdx:npm:package:development');
  if (bundled.includes(id)) properties.push({ name: 'cdx:npm:package:bundled', value: 'true' });
  const licenses = component.licenses ?? (licence && [{ expression: licence }]);
  return { ...component, scope: 'required', properties, licenses };
}

function edgesOf(ref) {
  const all = bom.dependencies.filter((one) => one.ref === ref).flatMap(({ dependsOn }) => dependsOn);
  return { ref, dependsOn: [...new Set(all)].filter((id) => shipped.has(id)) };
}

// npm takes that of the folder.
bom.metadata.component.name = name;
bom.components = [...shipped.values()].map(componentOf);
bom.dependencies = [
  { ref: bom.metadata.component['bom-ref'], dependsOn: [...new Set([...direct, ...bundled])] },
  ...[...shipped.keys()].map(edgesOf),
];
console.log(JSON.stringify(bom, null, 2));
