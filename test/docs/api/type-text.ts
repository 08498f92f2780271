// Prints types as a user should read them: as written in the source where possible, because the checker forgets aliases and the
// order of unions, but with each alias that cannot be imported replaced by its definition.
import ts from 'typescript'
import { type Export, type PublicApi, resolveAlias, sourcePath } from './public-api.ts'

const FLAGS =
  ts.TypeFormatFlags.NoTruncation |
  ts.TypeFormatFlags.UseSingleQuotesForStringLiteralType |
  ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope
/** A longer definition, such as the union of all error codes, says less than its name. */
const DEFINITION_MAX_CHARACTERS = 320

export interface TypeText {
  readonly text: string
  /** The exports that it names. */
  readonly mentions: readonly Export[]
}

/** The type of a property, parameter or alias, the return type of a function, or the `T` of `name: customOption<T>(...)`. */
export function annotationOf(declaration: ts.Node | undefined): ts.TypeNode | undefined {
  if (declaration === undefined || !ts.isPropertyAssignment(declaration))
    return (declaration as { readonly type?: ts.TypeNode } | undefined)?.type
  const { initializer } = declaration
  return ts.isCallExpression(initializer) ? initializer.typeArguments?.[0] : undefined
}

export class TypePrinter {
  readonly #api: PublicApi
  readonly #exportsByName: ReadonlyMap<string, Export>
  /** The checker has no name for an alias of a mapped type, such as `ProducerOptions`. */
  readonly #namesByType = new Map<ts.Type, string>()

  constructor(api: PublicApi) {
    this.#api = api
    this.#exportsByName = new Map([...api.exports.values()].map((one) => [one.name, one]))
    for (const { symbol, name } of api.exports.values()) {
      const type = api.checker.getDeclaredTypeOfSymbol(symbol)
      if (
        symbol.flags & ts.SymbolFlags.TypeAlias &&
        type.flags & ts.TypeFlags.Object &&
        !this.#namesByType.has(type)
      )
        this.#namesByType.set(type, name)
    }
  }

  isExported(type: ts.Type): boolean {
    const symbols = [type.aliasSymbol, type.getSymbol()]
    return this.#namesByType.has(type) || symbols.some((symbol) => symbol && this.#api.exports.has(symbol))
  }

  /**
   * The members of a union, or the type alone.
   * @param written is ignored if it stands for another type, as in a member that was inherited from a generic one.
   * @param isOptional leaves out `undefined`.
   */
  alternatives(type: ts.Type, written: ts.TypeNode | undefined, isOptional = false): readonly TypeText[] {
    const { checker } = this.#api
    const present = (one: ts.Type): ts.Type => (isOptional ? checker.getNonNullableType(one) : one)
    const isWritten = written !== undefined && present(checker.getTypeFromTypeNode(written)) === present(type)
    const members = this.#split(isWritten ? this.#written(written) : this.#inferred(type))
    return members.filter(({ text }) => !isOptional || text !== 'undefined')
  }

  /** What an alias stands for. */
  definition(alias: ts.TypeAliasDeclaration): readonly TypeText[] {
    return this.#split(this.#definition(alias) ?? alias.type.getText())
  }

  /** Such as `<T extends object = Order>`; empty without type parameters. */
  typeParameters(declaration: ts.Declaration): string {
    const { typeParameters = [] } = declaration as { readonly typeParameters?: readonly ts.Node[] }
    const texts = typeParameters.map((parameter) => this.#written(parameter).replaceAll(/\s+/g, ' '))
    return texts.length === 0 ? '' : `<${texts.join(', ')}>`
  }

  #hiddenAlias(symbol: ts.Symbol | undefined): ts.TypeAliasDeclaration | undefined {
    if (symbol === undefined || this.#api.exports.has(symbol)) return undefined
    return symbol.declarations
      ?.filter(ts.isTypeAliasDeclaration)
      .find((one) => sourcePath(one).startsWith('src/'))
  }

  #definition(alias: ts.TypeAliasDeclaration): string | undefined {
    const { checker } = this.#api
    const text = this.#isComputed(alias.type)
      ? checker.typeToString(
          checker.getTypeAtLocation(alias),
          undefined,
          FLAGS | ts.TypeFormatFlags.InTypeAlias,
        )
      : this.#written(alias.type)
    return text.replaceAll(/\/\*\*.*?\*\/|\s/gs, '').length > DEFINITION_MAX_CHARACTERS ? undefined : text
  }

  /** Whether the written form needs something that the reader cannot see. */
  #isComputed(node: ts.Node): boolean {
    if (ts.isIndexedAccessTypeNode(node) || ts.isTypeOperatorNode(node))
      return /\btypeof\b|\['/.test(node.getText())
    return ts.isTypeReferenceNode(node) && this.#aliasAt(node)?.typeParameters !== undefined
  }

  #aliasAt({ typeName }: ts.TypeReferenceNode): ts.TypeAliasDeclaration | undefined {
    const symbol = this.#api.checker.getSymbolAtLocation(typeName)
    return this.#hiddenAlias(symbol && resolveAlias(this.#api.checker, symbol))
  }

  #written(node: ts.Node): string {
    if (this.#isComputed(node)) return this.#inferred(this.#api.checker.getTypeAtLocation(node))
    const alias = ts.isTypeReferenceNode(node) ? this.#aliasAt(node) : undefined
    const definition = alias && !isRecursive(alias) && this.#definition(alias)
    if (definition) {
      const bindsTighter = ts.isArrayTypeNode(node.parent) || ts.isUnionTypeNode(node.parent)
      return bindsTighter && /\||=>/.test(definition) ? `(${definition})` : definition
    }
    const source = node.getSourceFile().text
    let text = ''
    let position = node.getStart()
    node.forEachChild((child) => {
      text += source.slice(position, child.getStart()) + this.#written(child)
      position = child.end
    })
    return text + source.slice(position, node.end)
  }

  #inferred(type: ts.Type): string {
    const { checker } = this.#api
    const named = this.#namesByType.get(type)
    if (named !== undefined) return named
    const alias = this.#hiddenAlias(type.aliasSymbol)
    if (alias !== undefined && alias.typeParameters === undefined)
      return this.#definition(alias) ?? alias.name.text
    const text = checker.typeToString(type, undefined, FLAGS | (alias ? ts.TypeFormatFlags.InTypeAlias : 0))
    // A union with `null` or `undefined` hides the aliases of its other members from the steps above.
    const rest = checker.getNonNullableType(type)
    if (!type.isUnion() || rest === type || this.isExported(type)) return text
    const nullish = type.types.filter(({ flags }) => flags & (ts.TypeFlags.Null | ts.TypeFlags.Undefined))
    const hidesAlias = this.#namesByType.has(rest) || this.#hiddenAlias(rest.aliasSymbol) !== undefined
    if (!hidesAlias) return text
    const others = nullish.map((one) => checker.typeToString(one)).sort()
    return [`(${this.#inferred(rest)})`, ...others].join(' | ')
  }

  #split(text: string): readonly TypeText[] {
    const file = ts.createSourceFile('type.ts', `type T = ${text}`, ts.ScriptTarget.Latest)
    const printer = ts.createPrinter({ removeComments: true })
    const members = unionMembers((file.statements[0] as ts.TypeAliasDeclaration).type)
    return members.map((member) => {
      const printed = tidy(printer.printNode(ts.EmitHint.Unspecified, member, file))
      const names = new Set(printed.replaceAll(/'[^']*'/g, '').match(/\b[A-Z]\w+/g))
      return {
        text: ts.isFunctionTypeNode(member) && members.some(isBesides(member)) ? `(${printed})` : printed,
        mentions: [...names].flatMap((name) => this.#exportsByName.get(name) ?? []),
      }
    })
  }
}

const isRecursive = ({ name, type }: ts.TypeAliasDeclaration): boolean =>
  new RegExp(`(?<![\\w'])${name.text}\\b`).test(type.getText())

const isBesides = (member: ts.Node) => (other: ts.Node) =>
  other !== member && other.kind !== ts.SyntaxKind.UndefinedKeyword

/** Removes what is true but of no use to a reader. */
function tidy(text: string): string {
  return text
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/ & \{ readonly \[flavour\]\?: [^}]*\}/g, '')
    .replaceAll(/<ArrayBufferLike>|readonly (?=\w+\??:)| \| undefined(?=;|\) =>)/g, '')
    .replaceAll('; }', ' }')
    .replaceAll('"', "'")
}

function unionMembers(node: ts.TypeNode): readonly ts.TypeNode[] {
  if (ts.isParenthesizedTypeNode(node)) return unionMembers(node.type)
  return ts.isUnionTypeNode(node) ? node.types.flatMap(unionMembers) : [node]
}
