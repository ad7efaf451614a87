// It takes pictures of the page into the folder that is its argument. `well-light.png` is docs/images/dashboard.png.

import { openBrowser } from '../server-page/browser.ts'
import { fillDisk, forge, launch, openCluster, print, put, reader, Served } from './stage.ts'

const LOOKS = {
  light: { viewport: { width: 1040, height: 600 } },
  dark: { viewport: { width: 1280, height: 800 }, colorScheme: 'dark' },
  phone: { viewport: { width: 375, height: 740 }, isMobile: true },
} as const

const folder = process.argv[2] ?? '.'
const browser = (await openBrowser())!
const cluster = await openCluster()
const [first, second, third] = [cluster.machines[0]!, cluster.machines[1]!, cluster.machines[2]!]
const served = await Served.start(`${first.root}/run/fleet.sock`)

async function shoot(name: string, awaited: string, unit?: RegExp): Promise<void> {
  for (const [look, options] of Object.entries(LOOKS)) {
    const page = await browser.newPage(options)
    page.setDefaultTimeout(90_000)
    await page.goto(served.url)
    if (unit !== undefined) await page.getByRole('button', { name: unit }).click()
    await page.getByText(awaited).first().waitFor()
    await page.getByRole('progressbar', { includeHidden: true }).nth(3).waitFor()
    await page.screenshot({ path: `${folder}/${name}-${look}.png`, fullPage: unit === undefined })
    await page.close()
  }
}

try {
  await cluster.deploy(reader(), { home: 'core-02' })
  await cluster.deploy(forge(), { home: 'core-03' })
  await shoot('well', 'all is well')
  const lines = Array.from(
    { length: 60 },
    (_, at) => `LOG:  checkpoint complete: wrote ${at * 7} buffers (0.${at}%)`,
  )
  await print(second, 'reader.db.r1@1.service', [
    ...lines,
    `ERROR:  ${'a long line '.repeat(20)}`,
    'LOG:  ready',
  ])
  await shoot('journal', 'LOG:  ready', /^reader\.db/)
  await launch(first.fleet, 'node-exporter.service', '[X-Fleet]\nGlobal=true')
  await launch(first.fleet, 'backup.service', '[X-Fleet]\nMachineMetadata=disk=large')
  await cluster.deploy(reader({ CRASH: '1' }))
  await fillDisk(third, 37)
  const [busy] = third.docker.containers.keys()
  third.docker.tell(busy!, 'oom')
  third.docker.end(busy!, 137)
  await put(
    first,
    'run/update_engine/status.json',
    '{"operation":"UPDATED_NEED_REBOOT","newVersion":"0.2.0"}',
  )
  await put(
    third,
    'run/update_engine/status.json',
    '{"operation":"DOWNLOADING","newVersion":"0.2.0","progress":0.42}',
  )
  await shoot('updating', 'downloads 0.2.0')
  await cluster.killAppd(second)
  await second.fleet.node.kill()
  await shoot('troubled', 'waits for core-02')
  await served.cutTunnel()
  await shoot('away', 'no connection')
} finally {
  await browser.close()
  await served.close()
  await cluster.close()
}
