// The tables of options and fields. They come from the type checker, because most option types are mapped from option tables.
import ts from 'typescript'
import { code, table } from '../markdown.ts'
import { docOf, docOfSymbol, withPeriod } from './doc-comment.ts'
import { linkTo } from './links.ts'
import { type Export, type PublicApi, sourcePath } from './public-api.ts'
import { annotationOf, type TypePrinter, type TypeText } from './type-text.ts'

/** How deep objects without an exported name are spread into rows such as `retry.attempts`. */
const NESTING_MAX = 2
/** Almost every call takes these, so they follow its own options. */
const COMMON_OPTIONS = ['timeoutMs', 'signal']

export interface Context extends PublicApi {
  readonly types: TypePrinter
}

export const isMethod = ({ flags }: ts.Symbol): boolean => (flags & ts.SymbolFlags.Method) !== 0

export const isOptional = ({ flags }: ts.Symbol): boolean => (flags & ts.SymbolFlags.Optional) !== 0

export function isPublic(declaration: ts.Declaration | undefined): boolean {
  return (
    declaration !== undefined &&
    sourcePath(declaration).startsWith('src/') &&
    !ts.getNameOfDeclaration(declaration)?.getText().startsWith('#') &&
    !(ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
    !docOf(declaration).isInternal
  )
}

/** `Symbol.asyncIterator` and its like have mangled names in the checker. */
export function memberName({ name }: ts.Symbol): string {
  return name.replace(/^__@(\w+)@\d+$/, '[Symbol.$1]')
}

/** The public members of an object type; none for other types, for those of libraries, and for a record of settings by name. */
export function fieldsOf({ checker }: PublicApi, type: ts.Type): readonly ts.Symbol[] {
  const parts = type.isIntersection() ? type.types : [type]
  if (!parts.every(({ flags }) => flags & ts.TypeFlags.Object) || checker.isArrayLikeType(type)) return []
  const fields = checker.getPropertiesOfType(type).filter(({ declarations }) => isPublic(declarations?.[0]))
  return fields.some(({ name }) => name.includes('.')) ? [] : fields
}

/**
 * The fields of plain data, or of the elements of a list, that have no exported type and so must be shown where they are used.
 * @param text how the type is printed; fields without comments add nothing to a literal type.
 */
export function hiddenFields(context: Context, type: ts.Type, text: string): readonly ts.Symbol[] {
  const { checker, types } = context
  const present = checker.getNonNullableType(type)
  const object = checker.isArrayType(present)
    ? checker.getTypeArguments(present as ts.TypeReference)[0]!
    : present
  const fields = types.isExported(object) || object.isClass() ? [] : fieldsOf(context, object)
  const isSelfExplaining =
    text.includes('{') && fields.every((one) => docOfSymbol(checker, one).summary === '')
  return isSelfExplaining || fields.some(isMethod) ? [] : fields
}

/** The ids are numbers and strings with telling names, so a link to them rarely helps. */
export const isWorthALink = ({ path }: Export): boolean => path !== 'src/model/ids.ts'

/** Each member of a union links to one export that it names: the outermost, or for a callback the last. */
function linkedType(alternatives: readonly TypeText[]): string {
  return alternatives
    .map(({ text, mentions }) => {
      const target = mentions[text.includes('=>') ? 'findLast' : 'find'](
        (one) => isWorthALink(one) || one.name === text,
      )
      return target === undefined ? code(text) : linkTo(code(text), target)
    })
    .join(' | ')
}

export function inOptionOrder(fields: readonly ts.Symbol[]): readonly ts.Symbol[] {
  const rank = (field: ts.Symbol): number => (isOptional(field) ? COMMON_OPTIONS.indexOf(field.name) + 2 : 0)
  return fields.toSorted((a, b) => rank(a) - rank(b))
}

function descriptionOf({ checker }: Context, field: ts.Symbol): string {
  const { summary, throws } = docOfSymbol(checker, field)
  const text = [summary, ...throws.map((what) => `Throws ${withPeriod(what)}`)].join(' ').trim()
  return text.replaceAll(/^- /gm, '• ').replaceAll(/\n+/g, '<br>')
}

/** The smallest exported type that has all of these fields, as for a type that is derived with `Omit`. */
function originOf(context: Context, fields: readonly ts.Symbol[]) {
  const declarationsOf = (symbols: readonly ts.Symbol[]) => symbols.map((one) => one.declarations?.[0])
  return [...context.exports.values()]
    .filter(({ name }) => name.endsWith('Options'))
    .map((origin) => ({
      origin,
      all: declarationsOf(fieldsOf(context, context.checker.getDeclaredTypeOfSymbol(origin.symbol))),
    }))
    .filter(({ all }) => declarationsOf(fields).every((one) => all.includes(one)))
    .sort((a, b) => a.all.length - b.all.length)[0]
}

/** On a typed topic, `maxWaitMs` is also called `maxWait`. That name comes from a mapped type, so it has no declaration to list. */
function preferredName(checker: ts.TypeChecker, options: ts.Type, { name }: ts.Symbol): string {
  return checker.getNonNullableType(options).getProperty(name.replace(/Ms$/, ''))?.name ?? name
}

function rowsOf(
  context: Context,
  fields: readonly ts.Symbol[],
  prefix: string,
  isInput: boolean,
): string[][] {
  const { checker, types } = context
  return (isInput ? inOptionOrder(fields) : fields).flatMap((field) => {
    const type = checker.getTypeOfSymbol(field)
    const path = prefix + memberName(field)
    let name = code(isOptional(field) && !isInput ? `${path}?` : path)
    if (isInput && !isOptional(field)) name += ' (required)'
    const alternatives = types.alternatives(type, annotationOf(field.declarations?.[0]), isOptional(field))
    if (alternatives.length === 0) return [[name, code('undefined'), descriptionOf(context, field)]]
    const inner = hiddenFields(context, type, alternatives[0]!.text)
    if (inner.length === 0 || path.split('.').length > NESTING_MAX)
      return [[name, linkedType(alternatives), descriptionOf(context, field)]]
    const { origin, all } = originOf(context, inner) ?? {}
    if (origin !== undefined) {
      const link = linkTo(code(origin.name), origin)
      if (all!.length === inner.length) return [[name, link, descriptionOf(context, field)]]
      const names = inner.map((one) => code(preferredName(checker, type, one))).join(', ')
      return [[name, `Part of ${link}`, `${descriptionOf(context, field)}<br>Accepts ${names}.`]]
    }
    const list = checker.isArrayType(checker.getNonNullableType(type)) ? '[]' : ''
    const shape = [`object${list}`, ...alternatives.map(({ text }) => text).filter((text) => text === 'null')]
    return [
      [name, shape.map(code).join(' | '), descriptionOf(context, field)],
      ...rowsOf(context, inner, `${path}${list}.`, isInput),
    ]
  })
}

/** In a table of options the required ones come first and are marked; elsewhere the optional ones end with `?`. */
export function fieldTable(
  context: Context,
  fields: readonly ts.Symbol[],
  kind: 'Option' | 'Field' | 'Property' | 'Member',
): string {
  const rows = rowsOf(context, fields, '', kind === 'Option')
  if (rows.length === 0) return ''
  const width = rows.some((row) => row[2] !== '') ? 3 : 2
  return table(
    [kind, 'Type', 'Description'].slice(0, width),
    rows.map((row) => row.slice(0, width)),
  )
}
