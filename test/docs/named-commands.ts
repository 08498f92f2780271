// Finds the `vltava` commands that messages name, and checks their subcommands and options against the definitions of the CLI.
import type { Command } from 'commander'
import ts from 'typescript'
import { fullName } from './cli-reference.ts'

/** Stands for an interpolated value. */
const VALUE = '$'
/**
 * A command ends at a quote or at punctuation. Prose may follow it, so only its first words and its options are checked. After `-c`
 * or `-u`, the name is an argument of another program.
 */
const MENTION = /(?<![\w/.@:$=-]|-[cu] )vltava((?: (?:[\w$<>/=*@-]|[.:,](?=[\w$/]))+)+)/g

/** The words after each `vltava` in a text. */
export function commandsInText(text: string): readonly (readonly string[])[] {
  return [...text.matchAll(MENTION)].map(([, words]) => words!.trim().split(' '))
}

/** Reads string literals only. The value of a `command` property is a command even without the program's name. */
export function commandsInSource(path: string, source: string): readonly (readonly string[])[] {
  const texts: string[] = []
  const visit = (node: ts.Node): void => {
    if (isCommandDeclaration(node)) {
      const bare = alternatives(node.initializer).filter((text) => /^(?!vltava )[a-z]+ /.test(text))
      texts.push(...bare.map((text) => `vltava ${text}`))
    }
    const text = literalText(node)
    if (text !== null) texts.push(text)
    ts.forEachChild(node, visit)
  }
  visit(ts.createSourceFile(path, source, ts.ScriptTarget.Latest))
  return texts.flatMap(commandsInText)
}

function isCommandDeclaration(node: ts.Node): node is ts.Node & { readonly initializer: ts.Expression } {
  if (!ts.isPropertyAssignment(node) && !ts.isVariableDeclaration(node)) return false
  return ts.isIdentifier(node.name) && node.name.text === 'command' && node.initializer !== undefined
}

function alternatives(node: ts.Expression): readonly string[] {
  if (ts.isConditionalExpression(node)) return [node.whenTrue, node.whenFalse].flatMap(alternatives)
  if (ts.isBinaryExpression(node) && node.operatorToken.kind !== ts.SyntaxKind.PlusToken)
    return [node.left, node.right].flatMap(alternatives)
  const text = literalText(node)
  return text === null ? [] : [text]
}

function literalText(node: ts.Node): string | null {
  if (ts.isStringLiteralLike(node) || ts.isJsxText(node)) return node.text
  if (!ts.isTemplateExpression(node)) return null
  return [node.head, ...node.templateSpans.map(({ literal }) => literal)].map(({ text }) => text).join(VALUE)
}

/** @returns null if the command, its subcommands and its options all exist */
export function problemOfMention(program: Command, words: readonly string[]): string | null {
  let command = program
  for (const word of words) {
    if (command.commands.length === 0 || word.startsWith('-')) break
    // A value, a placeholder or a version number.
    if (!/^[a-z][a-z-]*$/.test(word)) return null
    const next = command.commands.find((sub) => [sub.name(), ...sub.aliases()].includes(word))
    if (next === undefined) return word === 'help' ? null : `${fullName(command)} has no command ${word}`
    command = next
  }
  const known = ['-h', '--help', '--version', ...command.options.flatMap(({ short, long }) => [short, long])]
  const unknown = words
    .map((word) => word.split('=')[0]!)
    .find((word) => /^--?[a-z][a-z-]*$/.test(word) && !known.includes(word))
  return unknown === undefined ? null : `${fullName(command)} has no option ${unknown}`
}
