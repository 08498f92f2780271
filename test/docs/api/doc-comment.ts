// Reads TSDoc comments from their text. The compiler's own parser would take `@scope/name` in an example for a tag.
import ts from 'typescript'
import { ERRORS } from '../../../src/model/errors.ts'

export interface DocComment {
  /** Markdown, with each paragraph and each list item on one line. */
  readonly summary: string
  readonly params: ReadonlyMap<string, string>
  readonly returns: string
  readonly throws: readonly string[]
  readonly examples: readonly string[]
  readonly isInternal: boolean
}

function withCodesMarked(text: string): string {
  return text.replaceAll(/`[^`]*`|\b[A-Z][A-Z_]+\b/g, (word) => (word in ERRORS ? `\`${word}\`` : word))
}

/** Joins the lines that were only wrapped, and leaves code as it is. */
function unwrap(text: string): string {
  return text
    .split(/(^```.*?^```$)/ms)
    .map((part, i) =>
      i % 2 === 1 ? part : withCodesMarked(part.trim().replaceAll(/(?<!\n)\n(?!\n|- |\d\. ) */g, ' ')),
    )
    .filter((part) => part !== '')
    .join('\n\n')
}

export function parseDocComment(comment: string): DocComment {
  const text = comment
    .replace(/^\/\*\*\s*/, '')
    .replace(/\s*\*\/$/, '')
    .replaceAll(/^ *\*(?: |$)/gm, '')
    .replaceAll(/\{@link ([^}]+)\}/g, '`$1`')
    // The numbers of hazards are for contributors.
    .replaceAll(/\s\((?:[A-Z]{3,4}-\d+(?:, )?)+\)/g, '')
  const [summary, ...rest] = text.split(/(?:^|\s)@(param|returns|throws|example|internal|deprecated)\b/)
  const tagged = (name: string): readonly string[] =>
    rest.flatMap((tag, i) => (i % 2 === 0 && tag === name ? unwrap(rest[i + 1]!) : []))
  return {
    summary: [...tagged('deprecated').map((why) => `**Deprecated.** ${why}`), unwrap(summary!)].join('\n\n'),
    params: new Map(
      tagged('param').map((param) => /^(\S+)\s*(.*)$/s.exec(param)!.slice(1) as [string, string]),
    ),
    returns: tagged('returns').join(' '),
    throws: tagged('throws'),
    examples: tagged('example'),
    isInternal: /^Internal\b/.test(summary!) || tagged('internal').length > 0,
  }
}

export function docOf(declaration: ts.Node | undefined): DocComment {
  if (declaration === undefined) return parseDocComment('')
  const node = ts.isVariableDeclaration(declaration) ? declaration.parent.parent : declaration
  const { text } = node.getSourceFile()
  const comments = (ts.getLeadingCommentRanges(text, node.pos) ?? []).map(({ pos, end }) =>
    text.slice(pos, end),
  )
  return parseDocComment(comments.findLast((comment) => comment.startsWith('/**')) ?? '')
}

/** A member of a class without a comment has that of the interface that the class implements. */
export function docOfMember(checker: ts.TypeChecker, declaration: ts.Declaration | undefined): DocComment {
  const own = docOf(declaration)
  const name = ts.getNameOfDeclaration(declaration)?.getText()
  if (own.summary !== '' || name === undefined || !ts.isClassDeclaration(declaration!.parent)) return own
  const bases = declaration!.parent.heritageClauses?.flatMap(({ types }) => types) ?? []
  const inherited = bases.flatMap(
    (base) => checker.getTypeAtLocation(base).getProperty(name)?.declarations ?? [],
  )
  return { ...own, summary: docOf(inherited.find((one) => !one.getSourceFile().isDeclarationFile)).summary }
}

/** A property of an intersection has several declarations, of which any may have the comment. */
export function docOfSymbol(checker: ts.TypeChecker, symbol: ts.Symbol): DocComment {
  const docs = (symbol.declarations ?? []).map((declaration) => docOfMember(checker, declaration))
  return docs.findLast(({ summary }) => summary !== '') ?? docs[0] ?? docOf(undefined)
}

/** The text of a tag often has no period. */
export function withPeriod(text: string): string {
  return text === '' || /[.!?]$/.test(text) ? text : `${text}.`
}

/** The comment of the overload that stands for its method: the fullest one, because special cases must be declared first. */
export function mainDoc(docs: readonly DocComment[]): DocComment {
  const size = (doc: DocComment): number => JSON.stringify(doc).length
  return docs.reduce((main, doc) => (size(doc) > size(main) ? doc : main))
}

export function firstSentence(summary: string): string {
  return /^.*?(?:\.(?= [A-Z`])|$)/m.exec(summary)![0].replace(/:$/, '.')
}
