// Finds every option that a program can pass to a method, or to the objects that it returns and hands to callbacks.
import ts from 'typescript'
import { fieldsOf } from './fields.ts'
import type { PublicApi } from './public-api.ts'

/**
 * The options by paths such as `topic.consume.consumer.maxWait`, with their types.
 * @param skipped the names of types that are not searched
 */
export function optionPaths(
  api: PublicApi,
  method: ts.Symbol,
  skipped: readonly string[],
): Map<string, ts.Type> {
  const { checker } = api
  const found = new Map<string, ts.Type>()
  const visit = (
    type: ts.Type,
    path: readonly string[],
    isInput: boolean,
    outer: readonly ts.Type[],
  ): void => {
    const name = type.getSymbol()?.name ?? ''
    if (outer.includes(type) || skipped.includes(name)) return
    const inside = [...outer, type]
    if (type.isUnion() || ['Promise', 'Iterable', 'Array', 'ReadonlyArray'].includes(name)) {
      const parts = type.isUnion() ? type.types : checker.getTypeArguments(type as ts.TypeReference)
      for (const part of parts) visit(part, path, isInput, inside)
      return
    }
    // A parameter that adapts to its argument.
    const constraint =
      type.flags & ts.TypeFlags.Conditional ? checker.getBaseConstraintOfType(type) : undefined
    if (constraint !== undefined) visit(constraint, path, isInput, inside)
    for (const signature of type.getCallSignatures()) {
      for (const one of signature.parameters) visit(checker.getTypeOfSymbol(one), path, !isInput, inside)
      visit(signature.getReturnType(), path, isInput, inside)
    }
    // A field that a mapped type has renamed has no declaration.
    const renamed = type.getProperties().filter(({ declarations }) => declarations === undefined)
    for (const field of [...fieldsOf(api, type), ...renamed]) {
      const fieldType = checker.getTypeOfSymbol(field)
      if (isInput) found.set([...path, field.name].join('.'), fieldType)
      visit(fieldType, [...path, field.name], isInput, inside)
    }
  }
  visit(checker.getTypeOfSymbol(method), [method.name], false, [])
  return found
}
