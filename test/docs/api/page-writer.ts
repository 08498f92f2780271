// Writes one page: its classes and functions first, each method followed by the types that it introduces, then the other types.
import ts from 'typescript'
import { code, table } from '../markdown.ts'
import { docOfMember, docOfSymbol, firstSentence, mainDoc } from './doc-comment.ts'
import { type Context, fieldsOf, fieldTable, isMethod, isPublic, isWorthALink, memberName } from './fields.ts'
import { heading, linkTo, type Target } from './links.ts'
import type { Page } from './pages.ts'
import { plainSignature } from './plain-signatures.ts'
import type { Export } from './public-api.ts'
import { receiverName } from './receivers.ts'
import { codeBlock, exampleBlocks, LINE_WIDTH, renderPlainSignature, renderSignature } from './signatures.ts'
import { annotationOf } from './type-text.ts'

/** A class with fewer methods needs no table of contents. */
const OVERVIEW_METHODS_MIN = 4

interface Method {
  /** Such as `producer.send`. */
  readonly callee: string
  readonly target: Target
  readonly signatures: readonly ts.Signature[]
}

const isClass = ({ symbol }: Export): boolean => (symbol.flags & ts.SymbolFlags.Class) !== 0

export class PageWriter {
  readonly #context: Context
  readonly #page: Page
  /** The exports of the page that have no section yet. */
  readonly #pending: Set<Export>
  readonly #blocks: string[] = []

  constructor(context: Context, page: Page, exports: readonly Export[]) {
    this.#context = context
    this.#page = page
    this.#pending = new Set(exports)
  }

  write(): string {
    const { title, intro, main } = this.#page
    this.#blocks.push(`# API: ${title}`, intro)
    const rank = ({ name }: Export): number => (main.includes(name) ? main.indexOf(name) : main.length)
    const leading = [...this.#pending]
      .filter((one) => main.includes(one.name) || one.isValue || isClass(one))
      .sort((a, b) => rank(a) - rank(b))
    for (const one of leading) this.#pending.delete(one)
    for (const one of leading) this.#writeExport(one, 2)
    if (this.#pending.size > 0) this.#blocks.push('## Types')
    for (const one of this.#pending) this.#writeExport(one, 3)
    return `${this.#blocks.filter((block) => block !== '').join('\n\n')}\n`
  }

  #writeExport(exported: Export, level: number): void {
    const { checker } = this.#context
    const { name, symbol } = exported
    this.#pending.delete(exported)
    if (symbol.flags & ts.SymbolFlags.Function) {
      const signatures = checker.getTypeOfSymbol(symbol).getCallSignatures()
      this.#writeMethod({ callee: name, target: exported, signatures }, level)
      return
    }
    const { summary, examples } = docOfSymbol(checker, symbol)
    this.#blocks.push(heading(level, name, exported), summary || exported.note)
    if (symbol.flags & ts.SymbolFlags.Variable) {
      this.#blocks.push(this.#constant(exported), ...exampleBlocks(examples))
    } else if (isClass(exported) || (level === 2 && this.#membersOf(exported).some(isMethod))) {
      this.#blocks.push(this.#declaration(exported), ...exampleBlocks(examples))
      this.#writeMembers(exported)
    } else this.#blocks.push(...this.#definition(exported), ...exampleBlocks(examples))
  }

  #membersOf({ symbol }: Export): readonly ts.Symbol[] {
    return fieldsOf(this.#context, this.#context.checker.getDeclaredTypeOfSymbol(symbol))
  }

  /** The type of a table such as `ERRORS` would fill pages, so only a short one is shown. */
  #constant({ name, symbol, declaration }: Export): string {
    const { checker, types } = this.#context
    const { text } = types.alternatives(checker.getTypeOfSymbol(symbol), annotationOf(declaration))[0]!
    return text.length > LINE_WIDTH ? '' : codeBlock(`const ${name}: ${text}`)
  }

  /** The first line of a class or interface, where it says more than the heading. */
  #declaration({ name, declaration }: Export): string {
    const parameters = this.#context.types.typeParameters(declaration)
    const clauses = ts.isClassDeclaration(declaration) ? (declaration.heritageClauses ?? []) : []
    const base = clauses.find(({ token }) => token === ts.SyntaxKind.ExtendsKeyword)?.getText()
    if (parameters === '' && base === undefined) return ''
    let keyword = ts.isInterfaceDeclaration(declaration) ? 'interface' : 'type'
    if (ts.isClassDeclaration(declaration)) keyword = 'class'
    return codeBlock(`${keyword} ${name}${parameters} ${base ?? ''}`.trim())
  }

  #definition(exported: Export): readonly string[] {
    const { types } = this.#context
    const { name, declaration } = exported
    const fields = this.#membersOf(exported)
    if (fields.length > 0 || !ts.isTypeAliasDeclaration(declaration)) {
      const kind = name.endsWith('Options') ? 'Option' : 'Field'
      return [this.#declaration(exported), fieldTable(this.#context, fields, kind)]
    }
    // The definition of a type that adapts to a call says less than its comment.
    if (/^\[[\w, ]+\] extends \[unknown|^IfCalled</.test(declaration.type.getText()))
      return [codeBlock(`type ${name}${types.typeParameters(declaration)}`)]
    const alternatives = types.definition(declaration)
    const start = `type ${name}${types.typeParameters(declaration)} =`
    const texts = alternatives.map(({ text }) => text)
    const oneLine = `${start} ${texts.join(' | ')}`
    const broken = [start, ...texts].join(texts.length === 1 ? '\n  ' : '\n  | ')
    const links = [...new Set(alternatives.flatMap(({ mentions }) => mentions))]
      .filter((one) => one !== exported && isWorthALink(one))
      .map((one) => linkTo(code(one.name), one))
    return [
      codeBlock(oneLine.length <= LINE_WIDTH ? oneLine : broken),
      links.length === 0 ? '' : `See ${links.join(', ')}.`,
    ]
  }

  #writeMembers(exported: Export): void {
    const members = this.#membersOf(exported)
    const { isCompact = false } = this.#page
    const withSections = isCompact ? [] : members.filter(isMethod)
    const methods = this.#methodsOf(exported, withSections)
    if (methods.length >= OVERVIEW_METHODS_MIN) {
      const rows = methods.map(({ callee, target, signatures }) => [
        linkTo(code(`${/\[.*|[^.[]*$/.exec(callee)![0]}()`), target),
        firstSentence(
          mainDoc(signatures.map((one) => docOfMember(this.#context.checker, one.declaration))).summary,
        ),
      ])
      this.#blocks.push(table(['Method', 'Purpose'], rows))
    }
    const isErrorName = ({ name }: ts.Symbol): boolean => name === 'name' && exported.name.endsWith('Error')
    const others = members.filter((member) => !withSections.includes(member) && !isErrorName(member))
    this.#blocks.push(fieldTable(this.#context, others, isCompact ? 'Member' : 'Property'))
    for (const method of methods) this.#writeMethod(method, 3)
  }

  /** Includes the constructor and the static methods of a class whose value is exported. */
  #methodsOf({ name, path, symbol, isValue }: Export, members: readonly ts.Symbol[]): readonly Method[] {
    const { checker } = this.#context
    const method = (callee: string, signatures: readonly ts.Signature[]): Method => ({
      callee,
      target: { path, name: `${name} ${callee}` },
      signatures: signatures.filter(({ declaration }) => isPublic(declaration)),
    })
    const of = (receiver: string) => (member: ts.Symbol) =>
      method(
        `${receiver}.${memberName(member)}`.replace('.[', '['),
        checker.getNonNullableType(checker.getTypeOfSymbol(member)).getCallSignatures(),
      )
    const ofInstances = members.map(of(receiverName(this.#context, name)))
    if (!isValue) return ofInstances
    const statics = checker.getTypeOfSymbol(symbol)
    return [
      method(`new ${name}`, statics.getConstructSignatures()),
      ...statics.getProperties().filter(isMethod).map(of(name)),
      ...ofInstances,
    ].filter(({ signatures }) => signatures.length > 0)
  }

  #writeMethod({ callee, target, signatures }: Method, level: number): void {
    this.#blocks.push(heading(level, `${callee.replaceAll('[', '\\[')}()`, target))
    const rendered = signatures.map((signature, overload) => {
      const plain = plainSignature(callee, overload)
      return plain === null
        ? renderSignature(this.#context, callee, signature)
        : renderPlainSignature(this.#context, plain, signature)
    })
    this.#blocks.push(...rendered.flatMap(({ blocks }) => blocks))
    for (const type of rendered.flatMap(({ mentions }) => mentions)) {
      if (this.#pending.has(type)) this.#writeExport(type, level + 1)
    }
  }
}
