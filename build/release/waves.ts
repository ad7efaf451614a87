import { UserError } from '#lib/errors.ts'
import { WAVES_MAX, type Wave } from '../../update-engine/release/channel.ts'
import { timeText } from './time.ts'

const UNIT_MS: Readonly<Record<string, number>> = { m: 60_000, h: 3_600_000, d: 86_400_000 }
const WAVE = /^(\d{1,3}(?:\.\d{1,2})?)%(?:\+(\d{1,4})([mhd])|@(\d{4}-\d\d-\d\dT\d\d:\d\d(?::\d\d)?Z))?$/

/**
 * Reads waves as people write them: `1%,10%+4h,100%+2d` is one machine in a hundred now, one in ten after four hours,
 * all after two days. A wave may have a time of its own: `100%@2026-12-24T08:00Z`.
 */
export function parseWaves(text: string, nowMs: number): Wave[] {
  if (text === 'none') return []
  const waves = text.split(',').map(word => parseWave(word.trim(), nowMs))
  if (waves.length > WAVES_MAX)
    throw new UserError(`--waves lists ${waves.length} waves`, `give at most ${WAVES_MAX}`)
  for (const [index, wave] of waves.entries()) {
    const before = waves[index - 1]
    if (before === undefined) continue
    if (wave.permyriad <= before.permyriad || Date.parse(wave.after) < Date.parse(before.after))
      throw new UserError(`--waves ${text}: each wave must be larger and later than the one before it`)
  }
  return waves
}

function parseWave(word: string, nowMs: number): Wave {
  const [, percent, amount, unit, time] = WAVE.exec(word) ?? []
  const permyriad = Math.round(Number(percent) * 100)
  const atMs =
    time === undefined ? nowMs + Number(amount ?? 0) * (UNIT_MS[unit ?? 'm'] ?? 0) : Date.parse(time)
  if (!(permyriad >= 1 && permyriad <= 10_000) || Number.isNaN(atMs))
    throw new UserError(`--waves: invalid wave '${word}'`, 'write 1%,10%+4h,100%+2d or none')
  return { after: timeText(atMs), permyriad }
}

/** `10% since 2026-12-18 17:00`, for people. */
export function describeWaves(waves: readonly Wave[] | undefined, nowMs: number): string {
  if (waves === undefined || waves.length === 0) return 'everybody'
  return waves
    .map(({ after, permyriad }) => {
      const word = Date.parse(after) <= nowMs ? 'since' : 'from'
      return `${permyriad / 100}% ${word} ${after.slice(0, 16).replace('T', ' ')}`
    })
    .join(', ')
}
