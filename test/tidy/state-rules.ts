// Forbids mutable module-level state: two nodes in one process would share it, and a second simulation run would start from a
// different state than the first.
import ts from 'typescript'
import { type Finding, lineOf, type SourceTree, walk } from './source-tree.ts'

const CONTAINERS: ReadonlySet<string> = new Set(['Map', 'Set', 'WeakMap', 'WeakSet', 'Array', 'Object'])
/** Classes whose instances keep no state between calls. */
const STATELESS_CLASSES: ReadonlySet<string> = new Set([
  'RegExp',
  'TextEncoder',
  'TextDecoder',
  'Error',
  'URL',
  'Permissions',
])
const READONLY_TYPES: ReadonlySet<string> = new Set([
  'Readonly',
  'ReadonlyArray',
  'ReadonlyMap',
  'ReadonlySet',
])
const MUTABLE_TYPES: ReadonlySet<string> = new Set([
  ...CONTAINERS,
  'Record',
  'Partial',
  'Required',
  'Pick',
  'Omit',
])
const MUTATORS: ReadonlySet<string> = new Set(
  'add clear copyWithin delete fill pop push reverse set shift sort splice unshift'.split(' '),
)
/** Container and array methods that return a container or array. */
const CONTAINER_METHODS: ReadonlySet<string> = new Set(
  'add concat fill filter flat flatMap map reverse set slice sort splice toReversed toSorted with'.split(' '),
)
const FACTORIES: ReadonlySet<string> = new Set(
  'Array Array.from Array.of Object.assign Object.create Object.entries Object.fromEntries Object.keys Object.values'.split(
    ' ',
  ),
)

/** Third-party objects that are allowed at module level. */
const ALLOWED_SINGLETONS: readonly {
  readonly path: string
  readonly name: string
  readonly reason: string
}[] = [
  {
    path: 'src/formats/protocol/wire/msgpack.ts',
    name: 'Packr',
    reason:
      'without records it carries nothing from one message to the next, and its setup costs too much for each',
  },
]

/** Module-level variables and static fields must be immutable. */
export function moduleState(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const [path, module] of tree.modules) {
    if (!path.startsWith('src/')) continue
    const report = (node: ts.Node, message: string): void => {
      findings.push({ path, line: lineOf(node), rule: 'module-state', message })
    }
    for (const statement of module.statements) {
      if (ts.isVariableStatement(statement)) checkVariables(statement.declarationList, report)
    }
    walk(module, (node) => {
      if (ts.isPropertyDeclaration(node)) checkStaticField(node, report)
      else if (ts.isVariableDeclarationList(node)) checkHoisted(node, report)
    })
    checkMutations(tree, module, report)
  }
  return findings
}

type Report = (node: ts.Node, message: string) => void

function checkVariables(list: ts.VariableDeclarationList, report: Report): void {
  if ((list.flags & ts.NodeFlags.Const) === 0) {
    // `var` is reported by checkHoisted, in any scope.
    if ((list.flags & ts.NodeFlags.BlockScoped) !== 0)
      report(list, `'${list.getText()}' can be assigned anew`)
    return
  }
  for (const { name, type, initializer } of list.declarations) {
    const problem = initializer === undefined ? null : mutability(initializer, type)
    if (problem !== null) report(name, `'${name.getText()}' ${problem}`)
  }
}

function checkHoisted(list: ts.VariableDeclarationList, report: Report): void {
  if ((list.flags & ts.NodeFlags.BlockScoped) === 0) report(list, "'var' can be assigned anew")
}

function checkStaticField(field: ts.PropertyDeclaration, report: Report): void {
  if (!hasModifier(field, ts.SyntaxKind.StaticKeyword)) return
  const name = field.name.getText()
  if (!hasModifier(field, ts.SyntaxKind.ReadonlyKeyword)) {
    report(field, `static '${name}' is not readonly`)
    return
  }
  const problem = field.initializer === undefined ? null : mutability(field.initializer, field.type)
  if (problem !== null) report(field, `static '${name}' ${problem}`)
}

function hasModifier(field: ts.PropertyDeclaration, kind: ts.SyntaxKind): boolean {
  return field.modifiers?.some((modifier) => modifier.kind === kind) ?? false
}

/** How a value is protected from mutation: not at all, by Object.freeze (shallow), by `as const`, or by its declared type. */
type Protection = 'none' | 'shallow' | 'const' | 'typed'

/** Describes why a module-level value is mutable; null if it is immutable. */
function mutability(initializer: ts.Expression, type: ts.TypeNode | undefined): string | null {
  if (type === undefined) return valueViolation(initializer, 'none')
  return valueViolation(initializer, isProtectedByType(type, initializer) ? 'typed' : 'none')
}

/** Whether the type annotation prevents mutation of the value, judging by syntax alone. */
function isProtectedByType(type: ts.TypeNode, value: ts.Expression): boolean {
  if (isReadonlyType(type)) return true
  // Trust a named type to declare its readonly members, unless the value is a `new` or an array: the name may alias a Map.
  return isNamedType(type) && !ts.isNewExpression(value) && !ts.isArrayLiteralExpression(value)
}

function valueViolation(expression: ts.Expression, protection: Protection): string | null {
  if (
    ts.isParenthesizedExpression(expression) ||
    ts.isSatisfiesExpression(expression) ||
    ts.isNonNullExpression(expression)
  ) {
    return valueViolation(expression.expression, protection)
  }
  if (ts.isAsExpression(expression)) {
    const { type, expression: value } = expression
    if (ts.isConstTypeReference(type))
      return valueViolation(value, protection === 'typed' ? 'typed' : 'const')
    return valueViolation(value, isProtectedByType(type, value) ? 'typed' : protection)
  }
  if (ts.isNewExpression(expression)) return newViolation(expression, protection)
  if (ts.isCallExpression(expression)) return callViolation(expression, protection)
  const parts = literalValues(expression)
  if (parts === null) return null
  if (protection === 'none') return "is mutable: annotate it with a readonly type, or 'as const'"
  for (const part of parts) {
    const problem = valueViolation(part, protection === 'shallow' ? 'none' : protection)
    if (problem !== null) return `holds a value that ${problem}`
  }
  return null
}

/** The elements of an array literal, the values of an object literal; null for any other expression. */
function literalValues(expression: ts.Expression): readonly ts.Expression[] | null {
  if (ts.isArrayLiteralExpression(expression)) return expression.elements
  if (!ts.isObjectLiteralExpression(expression)) return null
  return expression.properties.filter(ts.isPropertyAssignment).map((property) => property.initializer)
}

function newViolation(expression: ts.NewExpression, protection: Protection): string | null {
  const name = expression.expression.getText()
  if (CONTAINERS.has(name)) {
    // `as const` and Object.freeze do not disable the mutating methods of a Map or Set.
    return protection === 'typed' ? null : `is a mutable ${name}: annotate it with its Readonly type`
  }
  if (STATELESS_CLASSES.has(name) || isEmptyBytes(name, expression)) return null
  const { fileName } = expression.getSourceFile()
  if (ALLOWED_SINGLETONS.some((row) => row.path === fileName && row.name === name)) return null
  return `is a lasting ${name}: create it where it is used, or pass it in`
}

/** An empty typed array, such as `new Uint8Array(0)`, is immutable. Lookup tables must be built by a function. */
function isEmptyBytes(name: string, { arguments: given }: ts.NewExpression): boolean {
  return name.endsWith('Array') && (given === undefined || given.length === 0 || given[0]!.getText() === '0')
}

/** Checks only calls known to return a container; other return types are not available here. */
function callViolation(call: ts.CallExpression, protection: Protection): string | null {
  const callee = call.expression.getText()
  if (callee === 'Object.freeze' && call.arguments[0] !== undefined) {
    return valueViolation(call.arguments[0], protection === 'none' ? 'shallow' : protection)
  }
  if (FACTORIES.has(callee)) {
    return protection === 'typed' || protection === 'shallow'
      ? null
      : `is made by ${callee}(): annotate it with a readonly type`
  }
  if (!ts.isPropertyAccessExpression(call.expression) || !CONTAINER_METHODS.has(call.expression.name.text))
    return null
  return valueViolation(call.expression.expression, protection === 'typed' ? 'typed' : 'none')
}

/** Whether everything that the type spells out is readonly. */
function isReadonlyType(type: ts.TypeNode): boolean {
  if (ts.isTypeOperatorNode(type))
    return type.operator === ts.SyntaxKind.ReadonlyKeyword && !mentionsMutable(type.type)
  if (ts.isTypeReferenceNode(type))
    return READONLY_TYPES.has(type.typeName.getText()) && !mentionsMutable(type)
  return ts.isTypeLiteralNode(type) && type.members.every(isReadonlyMember)
}

function isReadonlyMember(member: ts.TypeElement): boolean {
  if (ts.isMethodSignature(member)) return true
  const modifiers = ts.canHaveModifiers(member) ? member.modifiers : undefined
  return modifiers?.some(({ kind }) => kind === ts.SyntaxKind.ReadonlyKeyword) ?? false
}

/** Whether a type mentions a mutable Map or Set; even `Readonly<Map<K, V>>` has `set`. Function types are ignored. */
function mentionsMutable(type: ts.Node): boolean {
  if (ts.isFunctionTypeNode(type)) return false
  if (ts.isTypeReferenceNode(type) && /^(?:Weak)?(?:Map|Set)$/.test(type.typeName.getText())) return true
  return ts.forEachChild(type, (child) => mentionsMutable(child) || undefined) ?? false
}

function isNamedType(type: ts.TypeNode): boolean {
  return ts.isTypeReferenceNode(type) && !MUTABLE_TYPES.has(type.typeName.getText())
}

/** Reports in-place mutation of module-level declarations, whether local or imported. */
function checkMutations(tree: SourceTree, module: ts.SourceFile, report: Report): void {
  walk(module, (node) => {
    const changed = changedMember(node)
    if (changed !== null) {
      const root = rootIdentifier(changed)
      if (root !== null && tree.declarationsOf(root).some(isModuleLevel)) {
        report(node, `'${changed.getText()}' is changed, and it belongs to a module`)
      }
    } else if (ts.isCallExpression(node) && ts.isPropertyAccessExpression(node.expression)) {
      const { expression: owner, name } = node.expression
      const root = rootIdentifier(owner)
      const constant = root === null ? undefined : tree.declarationsOf(root).find(isModuleVariable)
      if (constant === undefined) return
      if (MUTATORS.has(name.text)) {
        report(node, `'${owner.getText()}' is changed by ${name.text}(), and it belongs to a module`)
      } else if (['exec', 'test'].includes(name.text) && hasLastIndex(constant)) {
        report(node, `${name.text}() moves the lastIndex of '${owner.getText()}', which belongs to a module`)
      }
    }
  })
}

/** `x.y` of `x.y = 1`, `x.y += 1`, `x.y++` and `delete x.y`. */
function changedMember(node: ts.Node): ts.Expression | null {
  const target = changedExpression(node)
  if (target === null) return null
  return ts.isPropertyAccessExpression(target) || ts.isElementAccessExpression(target) ? target : null
}

function changedExpression(node: ts.Node): ts.Expression | null {
  if (ts.isBinaryExpression(node)) {
    const { kind } = node.operatorToken
    const isAssignment = kind >= ts.SyntaxKind.FirstAssignment && kind <= ts.SyntaxKind.LastAssignment
    return isAssignment ? node.left : null
  }
  if (ts.isDeleteExpression(node)) return node.expression
  if (ts.isPostfixUnaryExpression(node)) return node.operand
  if (!ts.isPrefixUnaryExpression(node)) return null
  const steps =
    node.operator === ts.SyntaxKind.PlusPlusToken || node.operator === ts.SyntaxKind.MinusMinusToken
  return steps ? node.operand : null
}

/** `x` of `x.y[0]!.z`. */
function rootIdentifier(expression: ts.Expression): ts.Identifier | null {
  if (ts.isIdentifier(expression)) return expression
  const isLink =
    ts.isPropertyAccessExpression(expression) ||
    ts.isElementAccessExpression(expression) ||
    ts.isNonNullExpression(expression) ||
    ts.isParenthesizedExpression(expression) ||
    ts.isAsExpression(expression)
  return isLink ? rootIdentifier(expression.expression) : null
}

function isModuleLevel(declaration: ts.Declaration): boolean {
  if (ts.isFunctionDeclaration(declaration) || ts.isClassDeclaration(declaration)) {
    return ts.isSourceFile(declaration.parent)
  }
  const isImported =
    ts.isImportSpecifier(declaration) || ts.isImportClause(declaration) || ts.isNamespaceImport(declaration)
  return isImported || isModuleVariable(declaration)
}

function isModuleVariable(declaration: ts.Declaration): declaration is ts.VariableDeclaration {
  return ts.isVariableDeclaration(declaration) && ts.isSourceFile(declaration.parent.parent.parent)
}

function hasLastIndex({ initializer }: ts.VariableDeclaration): boolean {
  return (
    initializer !== undefined &&
    ts.isRegularExpressionLiteral(initializer) &&
    /[gy][a-z]*$/.test(initializer.text)
  )
}
