// Formats one row of a demo scenario's timeline: the time, each broker's log, and the narration.

const LINE_WIDTH = 100
const TIME_COLUMN_WIDTH = 7
const LOG_COLUMN_WIDTH = 8

export function formatTimelineRow(time: string, logs: readonly string[], text: string): readonly string[] {
  const cells = `${time.padStart(TIME_COLUMN_WIDTH)}  ${logs.map((log) => `${log.padEnd(LOG_COLUMN_WIDTH)}  `).join('')}`
  const lines: string[] = []
  let line = cells
  for (const word of text.split(' ')) {
    if (line.length > cells.length && line.length + word.length > LINE_WIDTH) {
      lines.push(line.trimEnd())
      line = ' '.repeat(cells.length)
    }
    line += `${word} `
  }
  return [...lines, line.trimEnd()]
}
