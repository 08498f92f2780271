export const WIDTH = 900
export const MARGIN = 16
export const FAINT = 'fill="#57606a" font-size="12"'

export function svg(
  { title, footnote, height }: { readonly title: string; readonly footnote: string; readonly height: number },
  body: readonly string[],
): string {
  const parts = [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">`,
    `<title>${title}</title>`,
    // Its own background keeps the text readable on a dark page.
    `<rect width="${WIDTH}" height="${height}" rx="6" fill="#fff"/>`,
    text([MARGIN, 28], `${title}, three replicas`, 'font-size="16" font-weight="bold"'),
    text([MARGIN, height - 12], footnote, FAINT),
    ...body,
  ]
  return `${parts.join('\n  ')}\n</svg>\n`
}

export function text([x, y]: readonly [number, number], content: string, attributes: string): string {
  return `<text x="${x}" y="${y}" ${attributes}>${content}</text>`
}
