// One signature of a function, method or constructor: its code, description, parameters, errors and examples.
import ts from 'typescript'
import { code } from '../markdown.ts'
import { type DocComment, docOfMember, withPeriod } from './doc-comment.ts'
import { type Context, fieldTable, hiddenFields, inOptionOrder, isOptional, isWorthALink } from './fields.ts'
import { linkTo } from './links.ts'
import type { Export } from './public-api.ts'
import { annotationOf, type TypeText } from './type-text.ts'

export const LINE_WIDTH = 100

export interface Rendered {
  readonly blocks: readonly string[]
  /** The exports that the signature names, in order. */
  readonly mentions: readonly Export[]
}

export const codeBlock = (text: string): string => `\`\`\`ts\n${text}\n\`\`\``

export const exampleBlocks = (examples: readonly string[]): readonly string[] =>
  examples.length === 0 ? [] : [examples.length === 1 ? '**Example**' : '**Examples**', ...examples]

/** A parameter or a result. An object without an exported name is abbreviated to its keys and gets a table. */
interface Part extends TypeText {
  readonly table: string
}

function partOf(
  context: Context,
  type: ts.Type,
  declaration: ts.Node | undefined,
  role: 'required' | 'optional' | 'result',
): Part {
  const alternatives = context.types.alternatives(type, annotationOf(declaration), role === 'optional')
  const text = alternatives.map((one) => one.text).join(' | ')
  const awaited = role === 'result' ? (context.checker.getAwaitedType(type) ?? type) : type
  const fields = hiddenFields(context, awaited, text)
  if (fields.length === 0)
    return { text, mentions: alternatives.flatMap((one) => one.mentions).filter(isWorthALink), table: '' }
  const ordered = role === 'result' ? fields : inOptionOrder(fields)
  const keys = `{ ${ordered.map((field) => field.name + (isOptional(field) ? '?' : '')).join(', ')} }`
  const shape = context.checker.isArrayType(context.checker.getNonNullableType(awaited)) ? `${keys}[]` : keys
  const nullable =
    role !== 'optional' && context.checker.getNonNullableType(awaited) !== awaited ? `${shape} | null` : shape
  return {
    text: awaited === type ? nullable : `Promise<${nullable}>`,
    mentions: [],
    table: fieldTable(context, fields, role === 'result' ? 'Field' : 'Option'),
  }
}

function throwsLine(text: string): string {
  const link = linkTo('`VltavaError`', { path: 'src/model/errors.ts', name: 'VltavaError' })
  return `**Throws** ${withPeriod(text).replace(/^VltavaError\b( (?=[a-z]))?/, (_, prose?: string) => (prose ? `${link}: ` : link))}`
}

/** @param parameter null for the result. */
function listItem(parameter: string | null, text: string, table: string): readonly string[] {
  const label = parameter === null ? 'Returns' : `${code(parameter)}:`
  // The comment on a small object of options starts with the name of the option.
  const isAboutOneOption = parameter !== null && /^`\w+`: /.test(text)
  if (isAboutOneOption && table === '') return [`- \`${parameter}.${withPeriod(text).slice(1)}`]
  if (text !== '' && !isAboutOneOption) return [`- ${label} ${withPeriod(text)}`, table]
  return table === ''
    ? []
    : [parameter === null ? 'The result has these fields:' : `${code(parameter)} has these fields:`, table]
}

function parametersOf(context: Context, signature: ts.Signature) {
  const { checker } = context
  return signature.parameters.map((symbol) => {
    const declaration = symbol.valueDeclaration as ts.ParameterDeclaration
    const isRest = declaration.dotDotDotToken !== undefined
    const mayBeLeftOut = !isRest && checker.isOptionalParameter(declaration)
    const name = ts.isIdentifier(declaration.name) ? symbol.name : 'options'
    const part = partOf(
      context,
      checker.getTypeOfSymbol(symbol),
      declaration,
      mayBeLeftOut ? 'optional' : 'required',
    )
    return { ...part, name, code: `${isRest ? '...' : ''}${name}${mayBeLeftOut ? '?' : ''}: ${part.text}` }
  })
}

/** @param callee such as `producer.send` or `new RecordingLog` */
export function renderSignature(context: Context, callee: string, signature: ts.Signature): Rendered {
  const doc = docOfMember(context.checker, signature.declaration)
  const parameters = parametersOf(context, signature).filter(({ text }) => !text.endsWith('never[]'))
  const isConstructor = callee.startsWith('new ')
  const result = partOf(context, signature.getReturnType(), signature.declaration, 'result')
  const start = `${callee}${signature.declaration ? context.types.typeParameters(signature.declaration) : ''}(`
  const end = isConstructor ? ')' : `): ${result.text}`
  const oneLine = start + parameters.map((one) => one.code).join(', ') + end
  const broken = [start, ...parameters.map((one) => `  ${one.code},`), end].join('\n')

  const items = [
    ...parameters.flatMap(({ name, table }) => listItem(name, doc.params.get(name) ?? '', table)),
    ...(isConstructor ? [] : listItem(null, doc.returns, result.table)),
  ]
  const mentions = [
    ...new Set([...parameters, ...(isConstructor ? [] : [result])].flatMap((one) => one.mentions)),
  ]
  return rendered(
    oneLine.length <= LINE_WIDTH || parameters.length === 0 ? oneLine : broken,
    doc,
    items,
    mentions,
  )
}

/** @param text stands for the declared signature, which only supplies the comment */
export function renderPlainSignature(context: Context, text: string, signature: ts.Signature): Rendered {
  const doc = docOfMember(context.checker, signature.declaration)
  const items = [...doc.params, [null, doc.returns] as const].flatMap(([name, about]) =>
    listItem(name, about, ''),
  )
  const exports = [...context.exports.values()]
  const mentions = [...new Set(text.match(/\b[A-Z]\w+/g))].flatMap((name) =>
    exports.filter((one) => one.name === name),
  )
  return rendered(text, doc, items, mentions)
}

function rendered(
  text: string,
  doc: DocComment,
  items: readonly string[],
  mentions: readonly Export[],
): Rendered {
  const links = mentions.map((one) => linkTo(code(one.name), one))
  return {
    blocks: [
      codeBlock(text),
      doc.summary,
      items
        .filter((block) => block !== '')
        .join('\n\n')
        .replaceAll(/^(- .*)\n\n(?=- )/gm, '$1\n'),
      links.length === 0 ? '' : `**Types** ${links.join(', ')}`,
      ...doc.throws.map(throwsLine),
      ...exampleBlocks(doc.examples),
    ],
    mentions,
  }
}
