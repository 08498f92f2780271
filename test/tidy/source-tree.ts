// The files to check, parsed once. Rules are functions of such a tree, so each rule runs both on the real files and on in-memory
// fixtures with planted violations.
import ts from 'typescript'

/** A repository file. The path is relative to the repository root and uses '/'. */
export interface SourceText {
  readonly path: string
  readonly text: string
}

export interface Finding {
  readonly path: string
  /** 1-based. */
  readonly line: number
  readonly rule: string
  readonly message: string
}

export type Rule = (tree: SourceTree) => readonly Finding[]

export interface SourceTree {
  /** All files, including non-TypeScript ones. */
  readonly files: readonly SourceText[]
  /** The parsed TypeScript files by path. */
  readonly modules: ReadonlyMap<string, ts.SourceFile>
  /** Resolves a reference to its declarations. Empty for a platform global, even if the module `declare`s it. */
  declarationsOf(reference: ts.Identifier): readonly ts.Declaration[]
}

const OPTIONS: ts.CompilerOptions = {
  target: ts.ScriptTarget.ES2023,
  module: ts.ModuleKind.ESNext,
  moduleResolution: ts.ModuleResolutionKind.Bundler,
  // Otherwise two fixture files without imports would share one global scope.
  moduleDetection: ts.ModuleDetectionKind.Force,
  // Without lib files no global is declared, so any name that resolves belongs to the module.
  noLib: true,
  noResolve: true,
  types: [],
}

const PARSE_OPTIONS: ts.CreateSourceFileOptions = {
  languageVersion: ts.ScriptTarget.ES2023,
  jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
}

const VALUE_MEANING = ts.SymbolFlags.Value | ts.SymbolFlags.Alias
const TYPE_MEANING = ts.SymbolFlags.Type | ts.SymbolFlags.Namespace | ts.SymbolFlags.Alias

function isTypeScript(path: string): boolean {
  return /\.tsx?$/.test(path)
}

export function parseTree(files: readonly SourceText[]): SourceTree {
  const modules = new Map<string, ts.SourceFile>()
  for (const { path, text } of files) {
    if (isTypeScript(path)) {
      modules.set(path, ts.createSourceFile(path, text, PARSE_OPTIONS, true))
    }
  }
  // A checker binds all files of its program, and few modules ever need one.
  const checkers = new Map<ts.SourceFile, ts.TypeChecker>()
  return {
    files,
    modules,
    declarationsOf(reference) {
      const module = reference.getSourceFile()
      if (!checkers.has(module)) checkers.set(module, checkerOf(module))
      return declarationsOf(checkers.get(module)!, reference)
    },
  }
}

function checkerOf(module: ts.SourceFile): ts.TypeChecker {
  const host: ts.CompilerHost = {
    getSourceFile: () => module,
    getDefaultLibFileName: () => '',
    getCurrentDirectory: () => '',
    getCanonicalFileName: (path) => path,
    useCaseSensitiveFileNames: () => true,
    getNewLine: () => '\n',
    fileExists: () => false,
    readFile: () => undefined,
    writeFile: () => {
      throw new Error('the tidy test writes nothing')
    },
  }
  return ts.createProgram([module.fileName], OPTIONS, host).getTypeChecker()
}

/** Uses scope lookup only; type resolution would need the lib files. */
function declarationsOf(checker: ts.TypeChecker, reference: ts.Identifier): readonly ts.Declaration[] {
  const wanted = ts.isPartOfTypeNode(reference) ? TYPE_MEANING : VALUE_MEANING
  const symbol = checker.getSymbolsInScope(reference, wanted).find(({ name }) => name === reference.text)
  return symbol?.declarations?.filter((declaration) => !isAmbient(declaration)) ?? []
}

/** Whether the node is part of a `declare` statement, which describes something defined outside the module. */
function isAmbient(node: ts.Node): boolean {
  if (ts.isSourceFile(node)) return false
  const modifiers = ts.canHaveModifiers(node) ? node.modifiers : undefined
  return modifiers?.some(({ kind }) => kind === ts.SyntaxKind.DeclareKeyword) || isAmbient(node.parent)
}

export interface ReferenceSearch {
  readonly tree: SourceTree
  readonly module: ts.SourceFile
  readonly names: ReadonlySet<string>
  /** Whether references in type positions count. */
  readonly inTypes: boolean
}

/** Finds a module's references to the given globals, in source order. */
export function globalReferences(search: ReferenceSearch): readonly ts.Identifier[] {
  const { tree, module, names, inTypes } = search
  const found: ts.Identifier[] = []
  const visit = (node: ts.Node): void => {
    if (!inTypes && isErased(node)) return
    const isCandidate = ts.isIdentifier(node) && names.has(node.text) && isReference(node)
    if (isCandidate && tree.declarationsOf(node).length === 0) found.push(node)
    ts.forEachChild(node, visit)
  }
  visit(module)
  return found
}

/** Whether the node is erased when compiling to JavaScript. */
function isErased(node: ts.Node): boolean {
  if (ts.isHeritageClause(node)) return node.token === ts.SyntaxKind.ImplementsKeyword
  // The class after `extends` is parsed as a type with arguments, but it is a value.
  if (ts.isExpressionWithTypeArguments(node)) return false
  return ts.isTypeNode(node) || ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)
}

/** Whether an identifier refers to a variable or type, rather than a property or another module's export. */
function isReference(node: ts.Identifier): boolean {
  const parent = node.parent
  if (ts.isPropertyAccessExpression(parent)) return parent.name !== node
  if (ts.isQualifiedName(parent)) return parent.right !== node
  if (ts.isBindingElement(parent)) return parent.propertyName !== node
  if (ts.isClassElement(parent) || ts.isTypeElement(parent) || ts.isPropertyAssignment(parent)) {
    return parent.name !== node
  }
  if (ts.isExportSpecifier(parent)) {
    return parent.parent.parent.moduleSpecifier === undefined && (parent.propertyName ?? parent.name) === node
  }
  return !(
    ts.isImportSpecifier(parent) ||
    ts.isMetaProperty(parent) ||
    ts.isImportTypeNode(parent) ||
    ts.isNamedTupleMember(parent)
  )
}

/** Visits the node and all its descendants. */
export function walk(node: ts.Node, visit: (node: ts.Node) => void): void {
  visit(node)
  ts.forEachChild(node, (child) => walk(child, visit))
}

/** The 1-based line on which a node starts. */
export function lineOf(node: ts.Node): number {
  const module = node.getSourceFile()
  return module.getLineAndCharacterOfPosition(node.getStart(module)).line + 1
}

export function formatFinding({ path, line, rule, message }: Finding): string {
  return `${path}:${line} ${rule}: ${message}`
}
