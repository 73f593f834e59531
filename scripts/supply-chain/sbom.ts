// Prints a CycloneDX SBOM of the shipped packages, by filtering the output of `npm sbom`.
// `--omit=dev` would drop the bundled packages, and every package that a development tool also uses.
import { type Package, readJson, readPackages, runNpm } from './packages.ts';

interface Component {
  readonly 'bom-ref': string;
  name: string;
  readonly scope?: string;
  readonly properties: readonly { readonly name: string; readonly value: string }[];
  readonly licenses?: readonly object[] | undefined;
}

interface Dependency {
  readonly ref: string;
  readonly dependsOn: readonly string[];
}

interface Bom {
  readonly metadata: { readonly component: Component };
  components: Component[];
  dependencies: Dependency[];
}

const packages = readPackages().filter(({ isShipped }) => isShipped);
const shipped = new Map(packages.map((item) => [item.id, item]));
const bundled = packages.filter(({ isBundled }) => isBundled).map(({ id }) => id);
const { name, dependencies } = readJson('package.json') as { name: string; dependencies: object };
const direct = packages
  .filter(({ folder }) => folder.replace('node_modules/', '') in dependencies)
  .map(({ id }) => id);

const bom = runNpm<Bom>(['sbom', '--sbom-format=cyclonedx', '--package-lock-only'], ['components']);

function buildComponent({ id, licence }: Package): Component {
  const component = bom.components.find((item) => item['bom-ref'] === id);
  if (!component) throw new Error(`npm sbom does not list ${id}`);
  const properties = component.properties.filter(({ name }) => name !== 'cdx:npm:package:development');
  if (bundled.includes(id)) properties.push({ name: 'cdx:npm:package:bundled', value: 'true' });
  const licenses = component.licenses ?? (licence ? [{ expression: licence }] : undefined);
  return { ...component, scope: 'required', properties, licenses };
}

function getDependencies(ref: string): Dependency {
  const all = bom.dependencies.filter((item) => item.ref === ref).flatMap(({ dependsOn }) => dependsOn);
  return { ref, dependsOn: [...new Set(all)].filter((id) => shipped.has(id)) };
}

// npm uses the name of the folder instead of the package name.
bom.metadata.component.name = name;
bom.components = [...shipped.values()].map(buildComponent);
bom.dependencies = [
  { ref: bom.metadata.component['bom-ref'], dependsOn: [...new Set([...direct, ...bundled])] },
  ...[...shipped.keys()].map(getDependencies),
];
console.log(JSON.stringify(bom, null, 2));
