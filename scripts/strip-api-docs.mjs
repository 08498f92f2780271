// Prepares the modules of the protocol for bundlers, so that a page downloads only what its client uses:
// - The fields of an API that only the protocol reference reads are removed, because a bundler cannot drop unused properties.
// - The value of each top-level constant is marked as pure, so that a bundler drops the APIs and schemas that a page does not use.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'

const DOC_FIELDS = ['doc', 'errors']

/** @param {string} source */
function declarationsOf(source) {
  return parseAst(source).body.flatMap((node) =>
    node.type === 'ExportNamedDeclaration' ? (node.declaration ?? []) : node,
  )
}

/**
 * Returns the text of an object literal without some of its fields.
 * @param {string} source
 * @param {import('rolldown/utils').ESTree.ObjectExpression} object
 * @param {readonly string[]} names
 */
function withoutFields(source, object, names) {
  const fields = object.properties
    .filter(
      (field) =>
        !(field.type === 'Property' && field.key.type === 'Identifier' && names.includes(field.key.name)),
    )
    .map(({ start, end }) => source.slice(start, end))
  return `{\n${fields.join(',\n')}\n}`
}

/** @param {string} source */
export function withoutApiDocs(source) {
  const values = declarationsOf(source)
    .flatMap((node) => (node.type === 'VariableDeclaration' ? node.declarations : []))
    .flatMap(({ init }) => init ?? [])
  let code = source
  for (const value of values.toReversed()) {
    const text = withoutDocFields(source, value)
    const hasCallOrSpread = /\(|\.\.\./.test(text)
    if (hasCallOrSpread)
      code = `${code.slice(0, value.start)}/* @__PURE__ */ (() => (${text}))()${code.slice(value.end)}`
  }
  return code
}

/**
 * @param {string} source
 * @param {import('rolldown/utils').ESTree.Expression} value
 */
function withoutDocFields(source, value) {
  if (
    value.type !== 'CallExpression' ||
    value.callee.type !== 'Identifier' ||
    value.callee.name !== 'defineApi'
  )
    return source.slice(value.start, value.end)
  const [api] = value.arguments
  if (api?.type !== 'ObjectExpression')
    throw new Error('The argument of defineApi must be an object literal.')
  return `defineApi(${withoutFields(source, api, DOC_FIELDS)})`
}

/** @param {string} directory */
export function stripApiDocs(directory) {
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const path = join(directory, name)
    if (name.endsWith('.js')) writeFileSync(path, withoutApiDocs(readFileSync(path, 'utf8')))
  }
}

/**
 * Removes `describe` from the object that each schema function returns. Only the protocol reference calls it.
 * @param {string} path
 */
export function stripSchemaDocs(path) {
  let code = readFileSync(path, 'utf8')
  const schemas = declarationsOf(code)
    .flatMap((node) => (node.type === 'FunctionDeclaration' ? (node.body?.body ?? []) : []))
    .flatMap((node) =>
      node.type === 'ReturnStatement' && node.argument?.type === 'ObjectExpression' ? [node.argument] : [],
    )
  for (const schema of schemas.toReversed())
    code = code.slice(0, schema.start) + withoutFields(code, schema, ['describe']) + code.slice(schema.end)
  writeFileSync(path, code)
}
