const WIDTH = 20

/** A fraction from 0 to 1 as a bar with a percentage: `[#####---------------]  25%`. */
export function progressBar(fraction: number): string {
  const done = Math.min(1, Math.max(0, fraction))
  const bar = '#'.repeat(Math.floor(done * WIDTH)).padEnd(WIDTH, '-')
  return `[${bar}] ${String(Math.floor(done * 100)).padStart(3)}%`
}
