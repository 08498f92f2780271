// Formats one row of a demo scenario's timeline: the time, each broker's log, and the narration.

const PAGE_COLUMNS = 100
const TIME_COLUMNS = 7
const LOG_COLUMNS = 8

export function formatTimelineRow(time: string, logs: readonly string[], text: string): readonly string[] {
  const cells = `${time.padStart(TIME_COLUMNS)}  ${logs.map((log) => `${log.padEnd(LOG_COLUMNS)}  `).join('')}`
  const lines: string[] = []
  let line = cells
  for (const word of text.split(' ')) {
    if (line.length > cells.length && line.length + word.length > PAGE_COLUMNS) {
      lines.push(line.trimEnd())
      line = ' '.repeat(cells.length)
    }
    line += `${word} `
  }
  return [...lines, line.trimEnd()]
}
