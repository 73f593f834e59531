// The lint rules that keep statements plain. CONTRIBUTING.md explains the style.

/** Numbers that need no name: neighbours, halves, radixes and unit conversions. */
const OBVIOUS_NUMBERS = new Set([0, 1, 2, 10, 16, 60, 100, 1000, 1024, 1_000_000]);
/** Functions whose numeric argument explains itself. */
const SELF_EXPLAINING_CALLS = new Set([
  'at',
  'code',
  'padEnd',
  'padStart',
  'quantile',
  'status',
  'toFixed',
  'toPrecision',
  'toString',
  'writeHead',
]);
const ARITHMETIC_NODES = new Set(['BinaryExpression', 'UnaryExpression']);
/** Nodes that give a name to the value in them. */
const NAMING_NODES = new Set([
  'AssignmentPattern',
  'JSXExpressionContainer',
  'Property',
  'PropertyDefinition',
  'TSLiteralType',
  'VariableDeclarator',
]);

function isConstant(node) {
  if (node.type === 'BinaryExpression') return isConstant(node.left) && isConstant(node.right);
  if (node.type === 'UnaryExpression') return isConstant(node.argument);
  return node.type === 'Literal';
}

function isExplained(literal) {
  let { parent } = literal;
  while (ARITHMETIC_NODES.has(parent.type) && isConstant(parent)) parent = parent.parent;
  if (NAMING_NODES.has(parent.type)) return true;
  if (parent.type !== 'CallExpression') return false;
  const callee = parent.callee.property ?? parent.callee;
  return SELF_EXPLAINING_CALLS.has(callee.name);
}

/** Unlike ESLint's `no-magic-numbers`, this rule accepts constants such as `const MAX_BYTES = 64 * 1024`. */
const namedNumbers = {
  meta: { type: 'suggestion', schema: [] },
  create: (context) => ({
    ':function Literal'(node) {
      if (typeof node.value !== 'number' || OBVIOUS_NUMBERS.has(node.value)) return;
      if (isExplained(node)) return;
      context.report({ node, message: `Give ${node.raw} a name, and state where it comes from.` });
    },
  }),
};

/** The names under which the text of an error travels. */
const TEXT_NAMES = /^(message|hint|stack|lastError|responseText|\w+Message)$/;
/** These names also hold codes and data, so only a search in them is suspect. */
const SEARCHED_NAMES = /^(reason|body)$/;
const ERROR_NAMES = /^(error|thrown|cause|\w+Error)$/;
const SEARCH_METHODS = /^(includes|startsWith|endsWith|indexOf|lastIndexOf|match|matchAll|search)$/;

/** Returns the name of a variable or a property, and looks through `?.` and changes of case. */
function readName(node) {
  if (node.type === 'ChainExpression') return readName(node.expression);
  if (node.type === 'MemberExpression') return node.property.name ?? '';
  if (node.type !== 'CallExpression') return node.name ?? '';
  const [argument] = node.arguments;
  if (node.callee.name === 'String' && argument) {
    return ERROR_NAMES.test(readName(argument)) ? 'message' : readName(argument);
  }
  return /^(toLowerCase|toUpperCase|trim)$/.test(readName(node.callee)) ? readName(node.callee.object) : '';
}

const isText = (node) => TEXT_NAMES.test(readName(node));
const isSearchable = (node) => isText(node) || SEARCHED_NAMES.test(readName(node));

/** Whether a node is a non-empty string, or a constant such as `TEXTS.refused`. */
function isFixedText(node) {
  if (node.type === 'Literal') return typeof node.value === 'string' && node.value !== '';
  if (node.type === 'TemplateLiteral') return true;
  return /^[A-Z_]+$/.test((node.object ?? node).name ?? '');
}

/** The wording of an error may change, so no decision may depend on it. */
const noErrorText = {
  meta: { type: 'problem', schema: [] },
  create(context) {
    const report = (node) =>
      context.report({
        node,
        message: 'Decide by the code, the class or a field of an error, not by its text.',
      });
    return {
      'CallExpression[callee.type="MemberExpression"]'(node) {
        const method = readName(node.callee);
        const [argument] = node.arguments;
        const isSearch = SEARCH_METHODS.test(method) && isSearchable(node.callee.object);
        const isPatternTest = /^(test|exec)$/.test(method) && argument && isSearchable(argument);
        if (isSearch || isPatternTest) report(node);
      },
      'BinaryExpression[operator=/^[!=]==?$/]'(node) {
        if (isText(node.left) && isFixedText(node.right)) report(node);
      },
      SwitchStatement(node) {
        if (isText(node.discriminant)) report(node);
      },
    };
  },
};

/** Functions that declare tests, such as `test`, `describeOnLinux` and `longTest`. */
const TEST_DECLARATIONS = /^(it|test|describe)([A-Z]\w*)?$|Test$/;
const MACHINE_PROBES = /\b(process\.(platform|arch|versions?|gete?uid)|findProgram|canMount)\b/;

/** Returns `test` for `test.each(rows)`. */
function readRootName(node) {
  const inner = node.callee ?? node.object ?? node.tag;
  return inner ? readRootName(inner) : (node.name ?? '');
}

function isTestBody(node) {
  const { type, callee, arguments: args } = node.parent;
  return type === 'CallExpression' && args[1] === node && TEST_DECLARATIONS.test(readRootName(callee));
}

/** A test that cannot run must be reported as skipped, and not as passed. */
const noSilentSkip = {
  meta: { type: 'problem', schema: [] },
  create(context) {
    const { sourceCode } = context;
    const report = (node) =>
      context.report({ node, message: 'Declare a test that cannot run with `canRun ? test : test.skip`.' });
    return {
      'IfStatement ReturnStatement'(node) {
        const owner = sourceCode.getScope(node).variableScope.block;
        const condition = sourceCode.getAncestors(node).findLast(({ type }) => type === 'IfStatement');
        if (condition.range[0] > owner.range[0] && isTestBody(owner)) report(node);
      },
      IfStatement(node) {
        const isTestFile = /\.(test|suite)\.ts$/.test(context.filename);
        if (isTestFile && MACHINE_PROBES.test(sourceCode.getText(node.test))) report(node);
      },
    };
  },
};

/** A failure must be replayable. `randomBytes` and `randomUUID` remain for secrets, names and filler. */
const seededRandom = {
  meta: { type: 'problem', schema: [] },
  create(context) {
    const reportWith = (message) => (node) => context.report({ node, message });
    const reportUnseeded = reportWith('Use test/tools/seeds.ts, which prints the seed and can replay it.');
    return {
      'MemberExpression[object.name="Math"][property.name="random"]': reportUnseeded,
      'CallExpression Identifier[name=/^(randomInt|getRandomValues)$/]': reportUnseeded,
      ':matches(VariableDeclarator[id.name=/seed$/i], Property[key.name=/seed$/i], CallExpression[callee.object.name="Random"]) MemberExpression[property.name="now"]':
        reportUnseeded,
      'ImportDeclaration[source.value="fast-check"][importKind!="type"]': reportWith(
        'Import fast-check from test/tools/properties.ts, which sets the seed.',
      ),
    };
  },
};

const TUPLE = 'ArrayExpression[elements.length>1]:not(:has(> SpreadElement))';
const CONTROL_STATEMENT =
  ':matches(IfStatement, ForStatement, ForOfStatement, ForInStatement, WhileStatement)';

const PACKED_SYNTAX = [
  {
    selector: `VariableDeclarator[id.type="ArrayPattern"] > ${TUPLE}`,
    message: 'Write one declaration for each variable.',
  },
  {
    selector: `VariableDeclarator[id.type="ArrayPattern"] > TSAsExpression > ${TUPLE}`,
    message: 'Write one declaration for each variable.',
  },
  {
    selector: `AssignmentExpression[left.type="ArrayPattern"] > ${TUPLE}`,
    message: 'Write one assignment for each variable.',
  },
  {
    selector: `MemberExpression[property.name=/^to(Equal|StrictEqual|MatchObject)$/] > CallExpression[callee.name="expect"] > ${TUPLE}`,
    message: 'Write one assertion for each fact.',
  },
  { selector: 'SequenceExpression', message: 'Write one statement for each step.' },
  {
    selector: 'ReturnStatement > UnaryExpression[operator="void"]',
    message: 'Write the step and the return as two statements.',
  },
  {
    selector:
      ':matches(CallExpression, BinaryExpression, LogicalExpression, ConditionalExpression, MemberExpression, VariableDeclarator, Property) > AssignmentExpression',
    message: 'Write the assignment as a statement of its own.',
  },
  {
    selector: `${CONTROL_STATEMENT} > ${CONTROL_STATEMENT}:not(.alternate)`,
    message: 'Put a nested loop or condition in a block.',
  },
];

const oneStep = {
  meta: { type: 'suggestion', schema: [] },
  create(context) {
    const toListener = ({ selector, message }) => [selector, (node) => context.report({ node, message })];
    return Object.fromEntries(PACKED_SYNTAX.map(toListener));
  },
};

export default {
  meta: { name: 'rumeur' },
  rules: {
    'named-numbers': namedNumbers,
    'no-error-text': noErrorText,
    'no-silent-skip': noSilentSkip,
    'one-step': oneStep,
    'seeded-random': seededRandom,
  },
};
