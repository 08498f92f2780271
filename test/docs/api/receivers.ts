// The name of an instance in signatures, such as the `admin.groups` of `admin.groups.list()`.
import type ts from 'typescript'
import { fieldsOf } from './fields.ts'
import { RECEIVERS } from './pages.ts'
import type { PublicApi } from './public-api.ts'

/** A part of the client is named by the properties that lead to it, and any other class by its last word. */
export function receiverName(api: PublicApi, className: string): string {
  const client = [...api.exports.values()].find(({ name }) => name === 'Client')!
  const paths = new Map<ts.Type, readonly string[]>([
    [api.checker.getDeclaredTypeOfSymbol(client.symbol), []],
  ])
  for (const [owner, path] of paths) {
    for (const field of fieldsOf(api, owner)) {
      const type = api.checker.getTypeOfSymbol(field)
      if (!type.isClass() || paths.has(type)) continue
      if (type.symbol.name === className) return [...path, field.name].join('.')
      paths.set(type, [...path, field.name])
    }
  }
  return RECEIVERS[className] ?? /[A-Z][a-z]*$/.exec(className)![0].toLowerCase()
}
