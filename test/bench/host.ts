import { readFile } from 'node:fs/promises'
import { cpus, loadavg, release, totalmem } from 'node:os'
import { cleanCommit } from '../runner/history.ts'
import { ROOT } from './output.ts'

/** The machine that numbers were measured on. It holds nothing that identifies the host. */
export interface HostFacts {
  cpu: string
  cores: number
  memoryMiB: number
  kernel: string
  accelerator: string
  node: string
  /** Absent if the sources differ from their commit. */
  commit?: string | undefined
  /** Load of the last minute before measuring began; much above 0 means that others worked there too. */
  loadBefore: number
}

/** Describes this machine. */
export async function describeHost(accelerator: string): Promise<HostFacts> {
  const processors = cpus()
  return {
    cpu: await processorName(processors[0]?.model),
    cores: processors.length,
    memoryMiB: Math.round(totalmem() / 2 ** 20),
    kernel: release().replace(/^(\d+\.\d+(\.\d+)?).*$/, '$1'),
    accelerator,
    node: process.versions.node,
    // An earlier bench may have written to these.
    commit: await cleanCommit(ROOT, 'docs', 'README.md'),
    loadBefore: Math.round(loadavg()[0]! * 100) / 100,
  }
}

/** `cpuMicros` returns the processor time that a process has used, in steps of a hundredth of a second. */
export async function cpuMicros(pid: number): Promise<number> {
  const fields = (await readFile(`/proc/${pid}/stat`, 'utf8')).replace(/^.*\) /s, '').split(' ')
  return (Number(fields[11]) + Number(fields[12])) * 10_000
}

/** Some clouds hide the model's name; family and model say then what it is. */
async function processorName(name: string | undefined): Promise<string> {
  if (name !== undefined && name !== '' && name !== 'unknown') return name.trim()
  const text = await readFile('/proc/cpuinfo', 'utf8')
  const field = (key: string) => new RegExp(`^${key}\\s*: (.*)$`, 'm').exec(text)?.[1]?.trim() ?? '?'
  return `${field('vendor_id')} family ${field('cpu family')} model ${field('model')}`
}
