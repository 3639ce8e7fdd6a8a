/**
 * An emulated machine with real systemd, one CPU and no network device. It runs scripts that it receives on a serial
 * port. Killing the emulator loses the guest's page cache, as a power cut does.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { until } from '../../../../cluster/launcher/poll.ts';
import { kit, run } from './steps.ts';

const timeoutMs = 900_000;

const agent = `exec <>/dev/ttyS1 >&0 2>&0
stty raw -echo
echo 'exit status 0'
while read -r script; do bash -ec "$(base64 -d <<<"$script")" </dev/null; echo "exit status $?"; done
`;

/** It also provides the address of n1, in place of a network. */
const agentUnit = `[Unit]
Before=network-online.target
[Service]
User=root
WorkingDirectory=/root
LimitNOFILE=65536
ExecStartPre=ip address add 10.0.0.1/32 dev lo
ExecStart=bash /root/agent
[Install]
WantedBy=multi-user.target
`;

export class Guest {
  /** The output of the current script so far. */
  output = '';
  #emulator;

  /** Turns the folder `guest` into its disk. */
  constructor() {
    writeFileSync(`${kit}/guest/root/agent`, agent);
    writeFileSync(`${kit}/guest/etc/systemd/system/agent.service`, agentUnit);
    run(`echo guest >guest/etc/hostname; echo '127.0.0.1 localhost guest' >guest/etc/hosts; : >guest/etc/resolv.conf
      cd guest/etc/systemd/system; ln -s ../agent.service multi-user.target.wants; rm multi-user.target.wants/containerd.service
      for unit in serial-getty@ttyS0.service getty.target; do ln -s /dev/null $unit; done
      cd ${kit}; mke2fs -q -t ext4 -d guest disk 8G`);
  }

  boot() {
    const command = `exec qemu-system-x86_64 -accel tcg -cpu Nehalem -m 3072 -nic none -nodefaults -display none -no-reboot \\
      -kernel guest/boot/vmlinuz-* -initrd guest/boot/initrd -device virtio-rng-pci -drive file=disk,format=raw,if=virtio,cache=unsafe \\
      -append 'root=/dev/vda rw console=ttyS0 quiet mitigations=off no_timer_check systemd.default_timeout_start_sec=900' \\
      -serial file:console.log -serial stdio`;
    this.#emulator = spawn('sh', ['-c', command], { cwd: kit, stdio: ['pipe', 'pipe', 'inherit'] });
    this.#emulator.stdout.on('data', (text) => (this.output += text));
    this.output = '';
    return this.#waitForResult('the boot');
  }

  /** Starts a bash script as root, without waiting for it. */
  start(script) {
    this.output = '';
    this.#emulator.stdin.write(`${btoa(script)}\n`);
  }

  /** Resolves to the script's output, and rejects with it if the script fails. */
  run(script) {
    this.start(`export SYSTEMD_PAGER= SYSTEMD_COLORS=0 TERM=dumb NO_COLOR=1; ${script}`);
    return this.#waitForResult(script);
  }

  async shutDown() {
    this.start('systemctl reboot');
    await once(this.#emulator, 'close', { signal: AbortSignal.timeout(timeoutMs) });
  }

  async cutPower() {
    this.#emulator.kill('SIGKILL');
    await once(this.#emulator, 'close');
  }

  async #waitForResult(subject) {
    const [, output, status] = await until(() => /^(.*)exit status (\d+)\n$/s.exec(this.output), subject, timeoutMs);
    if (status !== '0') throw new Error(`exit status ${status}: ${subject}\n${output}`);
    return output.trim();
  }
}
