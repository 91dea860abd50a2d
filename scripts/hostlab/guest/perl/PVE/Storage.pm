# A stand-in for Proxmox VE's reader of storage.cfg.
package PVE::Storage;
use strict;
use PVE::Cluster;

sub config {
    open my $file, "<", "$PVE::Cluster::directory/storage.cfg" or die "storage.cfg: $!\n";
    my (%storages, $id);
    while (<$file>) {
        if (/^\w+: (\S+)/) { $id = $1 }
        elsif (/^\s+(\S+) (.*)/) { $storages{$id}{$1} = $2 }
    }
    return { ids => \%storages };
}

1;
