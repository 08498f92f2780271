// Finds every method and function that a program can reach from the entry points of an installed release.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'

export interface Parameter {
  readonly type: string
  readonly isOptional: boolean
  /** For a callback: how many arguments it takes, and what it returns. */
  readonly callback: { readonly arity: number; readonly result: string } | null
  /** For an object of options: their names and types. */
  readonly options: readonly (readonly [name: string, type: string])[]
}

export interface Overload {
  /** Such as `<T extends object>`, or empty. */
  readonly typeParameters: string
  readonly parameters: readonly Parameter[]
  readonly result: string
}

/** Its types are written as a program would write them. */
export interface PublicMethod {
  /** Such as `Topic.send` or `Client.admin.queues.list`. */
  readonly name: string
  /** The type of the object or module that has it. */
  readonly owner: string
  readonly key: string
  readonly overloads: readonly Overload[]
}

export interface PublicApi {
  /** Imports every exported name. */
  readonly imports: string
  readonly methods: readonly PublicMethod[]
}

interface Owner {
  readonly name: string
  readonly text: string
  readonly type: ts.Type
}

const OPTIONS: ts.CompilerOptions = {
  strict: true,
  module: ts.ModuleKind.NodeNext,
  target: ts.ScriptTarget.ESNext,
  types: ['node'],
}

function load(project: string, text: string) {
  const path = join(project, 'owners.ts')
  writeFileSync(path, text)
  const program = ts.createProgram([path], OPTIONS)
  return { checker: program.getTypeChecker(), file: program.getSourceFile(path)! }
}

/** Of a name that several entry points export, only the first counts. */
export function exportsOf(project: string) {
  const manifest = JSON.parse(readFileSync(join(project, 'node_modules/vltava/package.json'), 'utf8'))
  const entries = Object.keys(manifest.exports)
    .filter((path) => !path.endsWith('.json'))
    .map((path) => `vltava${path.slice(1)}`)
  const { checker, file } = load(project, entries.map((entry) => `import '${entry}'`).join('\n'))
  const all = file.statements.filter(ts.isImportDeclaration).flatMap(({ moduleSpecifier }, i) =>
    checker.getExportsOfModule(checker.getSymbolAtLocation(moduleSpecifier)!).map((alias) => {
      const symbol = alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias
      const declaration = symbol.declarations![0] as ts.DeclarationWithTypeParameterChildren
      const required = ts
        .getEffectiveTypeParameterDeclarations(declaration)
        .filter((one) => one.default === undefined)
      const typeArguments =
        required.length === 0 ? '' : `<${required.map(() => '{ sample: number }').join(', ')}>`
      return {
        entry: entries[i]!,
        name: alias.name,
        isType: (symbol.flags & ts.SymbolFlags.Type) !== 0,
        typeArguments,
      }
    }),
  )
  return { entries, names: all.filter(({ name }, i) => all.findIndex((one) => one.name === name) === i) }
}

function isPublic({ name, declarations = [] }: ts.Symbol): boolean {
  const isOwn = declarations.some((one) => one.getSourceFile().fileName.includes('/node_modules/vltava/'))
  return isOwn && /^[a-z]\w*$/i.test(name)
}

function describe(checker: ts.TypeChecker, file: ts.SourceFile, signature: ts.Signature): Overload {
  const print = (type: ts.Type): string => checker.typeToString(type, file, ts.TypeFormatFlags.NoTruncation)
  const typeParameters = (signature.typeParameters ?? []).map(
    (one) => `${one.symbol.name} extends ${print(one.getConstraint() ?? checker.getUnknownType())}`,
  )
  const parameters = signature.parameters.map((symbol, i): Parameter => {
    const type = signature.getTypeParameterAtPosition(i)
    // A parameter that comes from a tuple or from a union of functions has no declaration.
    const declaration = symbol.valueDeclaration as ts.ParameterDeclaration | undefined
    const present = checker.getNonNullableType(type)
    const [callback] = present.getCallSignatures()
    return {
      type: print(type),
      isOptional:
        declaration === undefined ||
        declaration.dotDotDotToken !== undefined ||
        checker.isOptionalParameter(declaration),
      callback:
        callback === undefined
          ? null
          : { arity: callback.parameters.length, result: print(callback.getReturnType()) },
      options: present.isClass()
        ? []
        : present
            .getProperties()
            .filter(isPublic)
            .map((one) => [one.name, print(checker.getTypeOfSymbol(one))]),
    }
  })
  return {
    typeParameters: typeParameters.length === 0 ? '' : `<${typeParameters.join(', ')}>`,
    parameters,
    result: print(signature.getReturnType()),
  }
}

/** @param skipped exports to leave out, with their methods */
export function readPublicApi(project: string, skipped: readonly string[]): PublicApi {
  const { entries, names: allNames } = exportsOf(project)
  const names = allNames.filter(({ name }) => !skipped.includes(name))
  const imports = entries
    .map(
      (entry) =>
        `import type { ${names.flatMap((one) => (one.entry === entry ? one.name : [])).join(', ')} } from '${entry}';`,
    )
    .join(' ')
  const roots = [
    ...entries.map((entry) => ({ name: entry, text: `(typeof import('${entry}'))` })),
    ...names
      .filter(({ isType }) => isType)
      .map(({ name, typeArguments }) => ({ name, text: name + typeArguments })),
  ]
  const { checker, file } = load(
    project,
    imports + roots.map(({ text }, i) => `type Owner${i} = ${text}`).join('\n'),
  )
  const owners = file.statements
    .filter(ts.isTypeAliasDeclaration)
    .map(({ type }, i): Owner => ({ ...roots[i]!, type: checker.getTypeFromTypeNode(type) }))
  const seen = new Set<ts.Declaration>()
  const methods: PublicMethod[] = []
  // The loop also visits the owners that it appends: types without an exported name. Each member is followed once, so it ends.
  for (const [index, { name, text, type }] of owners.entries()) {
    // A class that is not exported is internal, such as the broker inside a `NodeServer`.
    if (index >= roots.length && (type.getSymbol()?.flags ?? 0) & ts.SymbolFlags.Class) continue
    for (const member of checker.getPropertiesOfType(type)) {
      if (index < entries.length && skipped.includes(member.name)) continue
      const declared = member.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(member) : member
      if (!isPublic(declared) || seen.has(declared.declarations![0]!)) continue
      seen.add(declared.declarations![0]!)
      const memberType = checker.getNonNullableType(checker.getTypeOfSymbol(member))
      const signatures = memberType.getCallSignatures()
      const path = { name: `${name}.${member.name}`, text: `NonNullable<${text}['${member.name}']>` }
      if (signatures.length === 0) {
        owners.push({ ...path, type: memberType })
      } else if (
        declared.flags & (ts.SymbolFlags.Method | ts.SymbolFlags.Function) ||
        !(member.flags & ts.SymbolFlags.Optional)
      ) {
        methods.push({
          name: path.name,
          owner: memberType === checker.getTypeOfSymbol(member) ? text : `{ ${member.name}: ${path.text} }`,
          key: member.name,
          overloads: signatures.map((one) => describe(checker, file, one)),
        })
        const result = checker.getNonNullableType(
          checker.getAwaitedType(signatures.at(-1)!.getReturnType()) ?? checker.getNeverType(),
        )
        owners.push({
          name: `${path.name}()`,
          text: `NonNullable<Awaited<ReturnType<${path.text}>>>`,
          type: result,
        })
      }
    }
  }
  return { imports, methods }
}
