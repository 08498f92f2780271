// Prepares the calls of `defineApi` for bundlers, so that a page downloads only what its client uses:
// - The fields that only the protocol reference reads are removed, because a bundler cannot drop unused properties.
// - Each call is marked as pure, together with its arguments, so that an unused API goes with its schemas.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'

const DOC_FIELDS = ['doc', 'errors']

/** @param {string} source */
function exportsOf(source) {
  return parseAst(source).body.flatMap(
    (node) => (node.type === 'ExportNamedDeclaration' && node.declaration) || [],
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
  const calls = exportsOf(source)
    .flatMap((node) => (node.type === 'VariableDeclaration' ? node.declarations : []))
    .flatMap(({ init }) => (init?.type === 'CallExpression' ? [init] : []))
    .filter(({ callee }) => callee.type === 'Identifier' && callee.name === 'defineApi')
  let code = source
  for (const call of calls.toReversed()) {
    const [api] = call.arguments
    if (api?.type !== 'ObjectExpression')
      throw new Error('The argument of defineApi must be an object literal.')
    const pureCall = `/* @__PURE__ */ (() => defineApi(${withoutFields(source, api, DOC_FIELDS)}))()`
    code = code.slice(0, call.start) + pureCall + code.slice(call.end)
  }
  return code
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
  const schemas = exportsOf(code)
    .flatMap((node) => (node.type === 'FunctionDeclaration' ? (node.body?.body ?? []) : []))
    .flatMap((node) =>
      node.type === 'ReturnStatement' && node.argument?.type === 'ObjectExpression' ? [node.argument] : [],
    )
  for (const schema of schemas.toReversed())
    code = code.slice(0, schema.start) + withoutFields(code, schema, ['describe']) + code.slice(schema.end)
  writeFileSync(path, code)
}
