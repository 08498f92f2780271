// What the entry points export, as the type checker sees it.
import { relative } from 'node:path'
import ts from 'typescript'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'
import { ENTRIES } from '../entries.ts'
import { COMPILER_OPTIONS } from '../samples/typescript.ts'
import { docOf } from './doc-comment.ts'

export interface Export {
  readonly name: string
  /** Its other exported names. */
  readonly aliases: readonly string[]
  readonly symbol: ts.Symbol
  readonly declaration: ts.Declaration
  /** Of the source file, relative to the root of the repository. */
  readonly path: string
  /** The entry points that export it, such as `vltava/client`. */
  readonly entries: readonly string[]
  /** false for a type, and for a class of which only the type is exported. */
  readonly isValue: boolean
  /** The comment on its `export` statement in an entry point, for what has no comment of its own. */
  readonly note: string
}

export interface PublicApi {
  readonly checker: ts.TypeChecker
  readonly exports: ReadonlyMap<ts.Symbol, Export>
}

export function sourcePath(node: ts.Node): string {
  return relative(REPOSITORY_ROOT, node.getSourceFile().fileName).replaceAll('\\', '/')
}

export function resolveAlias(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Symbol {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
}

export function loadPublicApi(): PublicApi {
  // Without a stable order, an edit anywhere in the source could reorder the members of a union on some page.
  const program = ts.createProgram([...ENTRIES.values()], { ...COMPILER_OPTIONS, stableTypeOrdering: true })
  const checker = program.getTypeChecker()
  const found = [...ENTRIES].flatMap(([entry, path]) => {
    const module = checker.getSymbolAtLocation(program.getSourceFile(path)!)!
    return checker.getExportsOfModule(module).map((exported) => ({
      entry,
      name: exported.name,
      note: docOf(exported.declarations?.find(ts.isExportSpecifier)?.parent.parent).summary,
      symbol: documentedSymbol(checker, resolveAlias(checker, exported)),
      isValue: checker.getPropertyOfType(checker.getTypeOfSymbol(module), exported.name) !== undefined,
    }))
  })
  const exports = new Map<ts.Symbol, Export>()
  for (const symbol of new Set(found.map((one) => one.symbol))) {
    const same = found.filter((one) => one.symbol === symbol)
    const names = [...new Set(same.map((one) => one.name))]
    const name = names.includes(symbol.name) ? symbol.name : names[0]!
    const declaration = symbol.declarations![0]!
    exports.set(symbol, {
      name,
      aliases: names.filter((other) => other !== name),
      symbol,
      declaration,
      path: sourcePath(declaration),
      entries: [...new Set(same.map(({ entry }) => entry))],
      note: same.find(({ note }) => note !== '')?.note ?? '',
      isValue: same.some(({ isValue }) => isValue),
    })
  }
  return { checker, exports }
}

/** A variant such as `const readerJson = ... as typeof json` has the documentation of the function whose type it takes. */
function documentedSymbol(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Symbol {
  const declaration = symbol.valueDeclaration
  const value = declaration && ts.isVariableDeclaration(declaration) ? declaration.initializer : undefined
  if (value === undefined || !ts.isAsExpression(value) || !ts.isTypeQueryNode(value.type)) return symbol
  return checker.getSymbolAtLocation(value.type.exprName) ?? symbol
}
