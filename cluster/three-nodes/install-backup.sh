#!/bin/sh
# Schedules backups of this machine's member. Run it as root in the directory that has this directory.
# A member without a cluster file also needs the client certificate `backup` there.
set -eu
if [ ! -e /etc/leasehold/member.json ]; then
  install -d -m 750 -g leasehold /etc/leasehold/backup
  if [ -e backup/client.key ] || [ ! -e /etc/leasehold/backup/client.key ]; then
    install -m 640 -g leasehold backup/ca.crt backup/client.crt backup/client.key /etc/leasehold/backup
  fi
fi
# An edited schedule or retention is kept.
for unit in leasehold-backup.service leasehold-backup.timer; do
  [ -e /etc/systemd/system/$unit ] || install -m 644 three-nodes/$unit /etc/systemd/system
done
rm -f backup/ca.crt backup/client.crt backup/client.key

systemctl daemon-reload
systemctl enable --now leasehold-backup.timer
# Takes the first backup now, so that a configuration error shows at once.
systemctl start leasehold-backup
