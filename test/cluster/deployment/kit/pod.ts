/**
 * Stands in for a kubelet. A pod gets a new address, and its containers run as process 1 and user 1000 on the read-only
 * image. It has init containers, readiness probes, preStop hooks, restarts and Secret updates, but no resource limits,
 * liveness probes or second containers.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { imageConfig, kit, log, run } from './steps.ts';

const restartDelayMs = 10_000;
const quote = (text) => `'${text.replaceAll("'", "'\\''")}'`;
let lastNumber = 1;

export class Pod {
  isReady = false;
  /** Undefined once it has stopped. */
  address;
  deletedAtMs;
  #graceSeconds;
  #number = ++lastNumber;
  #api;
  #uid;
  #spec;

  /** `api` sends a request for a resource in the namespace `default`. */
  constructor(api, { metadata, spec }) {
    this.name = metadata.name;
    this.#api = api;
    this.#uid = metadata.uid;
    this.#spec = spec;
    void this.#run();
  }

  delete(graceSeconds) {
    this.deletedAtMs ??= Date.now();
    this.#graceSeconds = graceSeconds;
  }

  async #run() {
    const n = this.#number;
    this.address = `10.77.0.${n}`;
    run(`ip netns add p${n}; ip link add p${n} master pods up type veth peer eth0 netns p${n}
      ip -n p${n} address add ${this.address}/24 dev eth0; ip -n p${n} link set eth0 up; ip -n p${n} link set lo up`);
    const { initContainers = [], containers, restartPolicy } = this.#spec;
    for (const container of initContainers) {
      if ((await this.#runContainer(container)) !== 0 && !this.deletedAtMs) {
        throw new Error(`${this.name}: ${container.name} failed`);
      }
    }
    while (!this.deletedAtMs) {
      const code = await this.#runContainer(containers[0]);
      const isFinal = restartPolicy === 'Never';
      await this.#report(false, isFinal ? (code === 0 ? 'Succeeded' : 'Failed') : 'Running');
      for (const endMs = Date.now() + restartDelayMs; !this.deletedAtMs && (isFinal || Date.now() < endMs);) {
        await sleep(200);
      }
    }
    this.address = undefined;
    run(`ip link delete p${n}; ip netns delete p${n}`);
    await this.#api(`pods/${this.name}`, 'DELETE', { gracePeriodSeconds: 0, preconditions: { uid: this.#uid } });
  }

  /** Resolves to its exit code. */
  async #runContainer(container) {
    const { name, command = imageConfig.Entrypoint, args = [], lifecycle } = container;
    const scripts = [`/run/exec/${this.name}`, `/run/exec/${this.name}-${name}`];
    const text = await this.#buildScript(container);
    for (const script of scripts) writeFileSync(script, text);
    const output = openSync(`${kit}/${this.name}.log`, 'a');
    const start = (argv) => spawn('sh', [scripts[0], ...argv], { stdio: ['ignore', output, output] });
    const child = start([...command, ...args]);
    const isRunning = () => child.exitCode === null && child.signalCode === null;
    const terminate = () => {
      const pid = isRunning() ? Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8')) : 0;
      if (pid > 1) process.kill(pid, 'SIGTERM');
    };
    if (this.#spec.containers.includes(container)) void this.#probe(container, isRunning);
    while (isRunning() && !this.deletedAtMs) await sleep(100);
    if (isRunning() && lifecycle !== undefined) {
      void once(start(lifecycle.preStop.exec.command), 'exit').then(terminate);
    } else {
      terminate();
    }
    for (; isRunning(); await sleep(100)) {
      if (Date.now() > this.deletedAtMs + this.#graceSeconds * 1_000) child.kill('SIGKILL');
    }
    for (const script of scripts) rmSync(script);
    return child.exitCode;
  }

  /** Returns a shell script that runs its arguments as the container. */
  async #buildScript({ image, env = [], volumeMounts }) {
    const root = `${kit}/image`;
    const variables = {};
    for (const { name, value, valueFrom } of env) {
      variables[name] =
        value?.replace(/\$\((\w+)\)/g, (same, other) => variables[other] ?? same) ??
        (await this.#resolve(valueFrom)) ??
        '';
    }
    const mounts = [
      `--bind -o ro ${root} ${root}`,
      `--bind -o ro ${kit}/opt/${image.split(':')[1]} ${root}/opt/leasehold`,
      `-t proc proc ${root}/proc`,
    ];
    for (const { name, mountPath, readOnly } of volumeMounts) {
      mkdirSync(`${root}${mountPath}`, { recursive: true });
      const folder = await this.#prepareVolume(this.#spec.volumes.find((volume) => volume.name === name));
      mounts.push(`--bind -o ${readOnly ? 'ro' : 'rw'} ${folder} ${root}${mountPath}`);
    }
    const assignments = [...imageConfig.Env, ...Object.entries(variables).map((pair) => pair.join('='))]
      .map(quote)
      .join(' ');
    const inner = `${mounts.map((each) => `mount ${each};`).join(' ')}
      exec chroot ${root} setpriv --reuid=1000 --regid=1000 --clear-groups --no-new-privs --bounding-set=-all --pdeathsig=keep \\
        env -i -C ${imageConfig.WorkingDir} ${assignments} "$@"`;
    return `exec nsenter --net=/run/netns/p${this.#number} unshare --mount --pid --kill-child sh -ec ${quote(inner)} sh "$@"`;
  }

  async #resolve({ fieldRef, configMapKeyRef: entry, secretKeyRef: secret }) {
    if (fieldRef) return { 'metadata.name': this.name, 'metadata.namespace': 'default' }[fieldRef.fieldPath];
    if (entry) return (await this.#api(`configmaps/${entry.name}`)).data?.[entry.key];
    return atob((await this.#api(`secrets/${secret.name}`)).data?.[secret.key] ?? '');
  }

  /**
   * Returns the volume's folder. The files of Secrets are replaced together through the link `..data`, as a kubelet
   * does it.
   */
  async #prepareVolume({ name, persistentVolumeClaim: claim, secret, projected }) {
    if (claim) {
      const { spec } = await this.#api(`persistentvolumeclaims/${claim.claimName}`);
      run(`install -d -g 1000 -m 2775 volumes/${spec.volumeName}`);
      return `${kit}/volumes/${spec.volumeName}`;
    }
    const sources = projected?.sources.flatMap((source) => source.secret ?? []) ?? [
      { name: secret.secretName, items: secret.items },
    ];
    const secrets = await Promise.all(sources.map((source) => this.#api(`secrets/${source.name}`)));
    const folder = `${kit}/secrets/${this.#number}-${name}`;
    const current = `..${secrets.map(({ metadata }) => metadata.resourceVersion).join('-')}`;
    if (existsSync(`${folder}/${current}`)) return folder;
    mkdirSync(`${folder}/${current}`, { recursive: true });
    for (const [index, { data }] of secrets.entries()) {
      for (const { key, path = key } of sources[index].items ?? Object.keys(data).map((each) => ({ key: each }))) {
        writeFileSync(`${folder}/${current}/${path}`, Buffer.from(data[key], 'base64'), {
          mode: (projected ?? secret).defaultMode,
        });
      }
    }
    run(`cd ${folder}; chgrp -R 1000 ${current}; ln -s ${current} ..new; mv -T ..new ..data; ln -sf ..data/* .`);
    return folder;
  }

  async #probe({ readinessProbe, ports, volumeMounts }, isRunning) {
    await this.#report(readinessProbe === undefined);
    if (readinessProbe === undefined) return;
    const { httpGet, periodSeconds, timeoutSeconds, failureThreshold } = readinessProbe;
    const url = `http://${this.address}:${ports.find(({ name }) => name === httpGet.port).containerPort}${httpGet.path}`;
    for (let failures = 0; isRunning(); await sleep(periodSeconds * 1_000)) {
      const response = await fetch(url, { signal: AbortSignal.timeout(timeoutSeconds * 1_000) }).catch(() => undefined);
      failures = response?.ok ? 0 : failures + 1;
      if (isRunning() && failures === (this.isReady ? failureThreshold : 0)) await this.#report(!this.isReady);
      for (const volume of this.#spec.volumes) {
        const isMounted = volumeMounts.some(({ name }) => name === volume.name);
        if (isMounted && !volume.persistentVolumeClaim) await this.#prepareVolume(volume);
      }
    }
  }

  #report(isReady, phase = 'Running') {
    if (isReady !== this.isReady) log(`  ${this.name} on node ${this.#spec.nodeName} is ${isReady ? 'ready' : 'down'}`);
    this.isReady = isReady;
    const conditions = [
      { type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: new Date().toISOString() },
    ];
    return this.#api(`pods/${this.name}/status`, 'PATCH', { status: { phase, conditions } });
  }
}
