# The RPM for RHEL 9 and its rebuilds. tools/package defines pgregent_version, and the finished files as `tree`.
# The scriptlets do what those in debian/ do.

# RHEL does not compile these files, so none of its processing applies.
%global __os_install_post %{nil}
%global _build_id_links none
%global _buildhost localhost
%global _binary_payload w6.gzdio
# The private libraries are neither offered to other packages nor asked of them.
%global __provides_exclude_from ^/usr/lib/pgregent/
%global __requires_exclude ^lib(websockets|uv|jansson)[.]so

Name: pgregent
Version: %{pgregent_version}
Release: 1.el9
Summary: Automatic failover controller for PostgreSQL
License: Unspecified
Requires(pre): shadow-utils
Requires: coreutils findutils gawk grep polkit sed util-linux
Recommends: nftables pgbackrest
Provides: %(awk '{ sub(/-.*/, "", $2); printf "bundled(%%s) = %%s ", $1, $2 }' '%{tree}/usr/share/doc/pgregent/bundled')

%description
Three controllers agree by Raft on which PostgreSQL server is the primary.
When it fails, they promote a standby, redirect PgBouncer or HAProxy, and
rewind the old primary. With synchronous replication, a failover loses no
acknowledged commit.

This package contains the controller, the agent for database hosts, the
command line and the hooks. No service runs until "pgregent init" or
"pgregent join" has configured it.

%install
cp -a '%{tree}/usr' '%{buildroot}'

%pre
# A host that was set up by hand has the user already, and keeps it as it is.
if ! getent passwd pgregent >/dev/null; then
    getent group pgregent >/dev/null || groupadd --system pgregent
    useradd --system --gid pgregent --home-dir /var/lib/pgregent --no-create-home --shell /sbin/nologin pgregent
fi

%post
[ -e /var/lib/pgregent ] || install -d -o pgregent -g pgregent -m 700 /var/lib/pgregent
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true

%preun
# Not in an upgrade. PostgreSQL keeps running, and the units stay enabled for a later installation.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl stop 'pgregent*' || true
fi

%postun
if [ "$1" = 0 ]; then
    [ ! -d /run/systemd/system ] || systemctl daemon-reload || true
    [ ! -e /etc/pgregent/setup.json ] || echo 'pgregent: to undo its set-up, install it again and run "pgregent leave"'
fi

%files
/usr/bin/*
/usr/sbin/*
/usr/lib/pgregent
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/pgregent
/usr/share/zsh/site-functions/*
%doc /usr/share/doc/pgregent
%doc /usr/share/man/man*/*
