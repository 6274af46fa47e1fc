package zsetcmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
)

// geoCommands are the commands on positions, which sorted sets hold.
var geoCommands = []*call.Command{
	{Write: geoadd, Seeks: true, Spec: command.Spec{
		Name: "GEOADD", Arity: -5, Flags: command.Write | command.DenyOOM, ACL: command.Geo,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "geo", Since: "3.2.0", Complexity: "O(log(N)) for each member, where N is the size of the sorted set",
		Syntax:  "key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]",
		Summary: "Adds members with their positions to a sorted set.",
	}},
	{Read: geodist, Seeks: true, Spec: command.Spec{
		Name: "GEODIST", Arity: -4, Flags: command.ReadOnly, ACL: command.Geo,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "geo", Since: "3.2.0", Complexity: "O(1)",
		Syntax:  "key member1 member2 [M | KM | FT | MI]",
		Summary: "Returns the distance between two members.",
		Differs: "Quorate uses its own trigonometric functions, so distances can differ in the " +
			"last bits from those that Redis computes with the C library.",
	}},
	{Read: geohash, Seeks: true, Spec: command.Spec{
		Name: "GEOHASH", Arity: -2, Flags: command.ReadOnly, ACL: command.Geo,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "geo", Since: "3.2.0", Complexity: "O(1) for each member",
		Syntax:  "key [member [member ...]]",
		Summary: "Returns the positions of members as geohash strings.",
	}},
	{Read: geopos, Seeks: true, Spec: command.Spec{
		Name: "GEOPOS", Arity: -2, Flags: command.ReadOnly, ACL: command.Geo,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "geo", Since: "3.2.0", Complexity: "O(1) for each member",
		Syntax:  "key [member [member ...]]",
		Summary: "Returns the longitudes and latitudes of members.",
	}},
	{Read: geosearch, Allocates: geoSearch.bytes, Options: []call.Option{polygonOption}, Spec: command.Spec{
		Name: "GEOSEARCH", Arity: -7, Flags: command.ReadOnly, ACL: command.Geo,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "geo", Since: "6.2.0", Complexity: geoComplexity,
		Syntax: "key <<FROMMEMBER member | FROMLONLAT longitude latitude> <BYRADIUS radius <M | KM | FT | MI> | BYBOX width height <M | KM | FT | MI>>" +
			" | BYPOLYGON num-vertices longitude latitude [longitude latitude ...]>" +
			" [ASC | DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]",
		Summary: "Returns the members inside a circle, a rectangle or a polygon.",
	}},
	{Write: geosearchstore, Needs: call.CopyNeeds, Allocates: geoSearchStore.bytes, Options: []call.Option{polygonOption}, Spec: command.Spec{
		Name: "GEOSEARCHSTORE", Arity: -8, Flags: command.Write | command.DenyOOM, ACL: command.Geo,
		Keys: []command.KeySpec{
			{Flags: command.KeyOW | command.KeyUpdate, Pos: 1, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Pos: 2, Step: 1},
		},
		Group: "geo", Since: "6.2.0", Complexity: geoComplexity,
		Syntax: "destination source <<FROMMEMBER member | FROMLONLAT longitude latitude> <BYRADIUS radius <M | KM | FT | MI> | BYBOX width height <M | KM | FT | MI>>" +
			" | BYPOLYGON num-vertices longitude latitude [longitude latitude ...]>" +
			" [ASC | DESC] [COUNT count [ANY]] [STOREDIST]",
		Summary: "Stores the members inside a circle, a rectangle or a polygon at another key.",
	}},
	{Write: georadius, Allocates: geoAroundStore.bytes, Reading: readingGeo(georadiusReads, geoStoreKeys(6)), Spec: command.Spec{
		Name: "GEORADIUS", Arity: -6, Flags: command.Write | command.DenyOOM | command.MovableKeys, ACL: command.Geo,
		Deprecated: "6.2.0", ReplacedBy: "`GEOSEARCH` and `GEOSEARCHSTORE` with `BYRADIUS`",
		Keys: geoStoreSpecs(6), Extract: geoStoreKeys(6),
		Group: "geo", Since: "3.2.0", Complexity: geoComplexity,
		Syntax: "key longitude latitude radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]]" +
			" [ASC | DESC] [STORE key] [STOREDIST key]",
		Summary: "Returns the members inside a circle around a position, or stores them at another key.",
		Differs: "If there are several `STORE` options, the user needs permission for the " +
			"key that is actually written.",
	}},
	{Read: georadiusRO, Allocates: geoAround.bytes, Spec: command.Spec{
		Name: "GEORADIUS_RO", Arity: -6, Flags: command.ReadOnly, ACL: command.Geo,
		Deprecated: "6.2.0", ReplacedBy: "`GEOSEARCH` with `BYRADIUS`",
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "geo", Since: "3.2.10", Complexity: geoComplexity,
		Syntax:  "key longitude latitude radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]",
		Summary: "Returns the members inside a circle around a position.",
	}},
	{Write: georadiusbymember, Allocates: geoByMemberStore.bytes, Reading: readingGeo(georadiusbymemberReads, geoStoreKeys(5)), Spec: command.Spec{
		Name: "GEORADIUSBYMEMBER", Arity: -5, Flags: command.Write | command.DenyOOM | command.MovableKeys, ACL: command.Geo,
		Deprecated: "6.2.0", ReplacedBy: "`GEOSEARCH` and `GEOSEARCHSTORE` with `BYRADIUS` and `FROMMEMBER`",
		Keys: geoStoreSpecs(5), Extract: geoStoreKeys(5),
		Group: "geo", Since: "3.2.0", Complexity: geoComplexity,
		Syntax: "key member radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]]" +
			" [ASC | DESC] [STORE key] [STOREDIST key]",
		Summary: "Returns the members inside a circle around a member, or stores them at another key.",
	}},
	{Read: georadiusbymemberRO, Allocates: geoByMember.bytes, Spec: command.Spec{
		Name: "GEORADIUSBYMEMBER_RO", Arity: -5, Flags: command.ReadOnly, ACL: command.Geo,
		Deprecated: "6.2.0", ReplacedBy: "`GEOSEARCH` with `BYRADIUS` and `FROMMEMBER`",
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "geo", Since: "3.2.10", Complexity: geoComplexity,
		Syntax:  "key member radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]",
		Summary: "Returns the members inside a circle around a member.",
	}},
}

const geoComplexity = "O(N+log(M)) where N is the number of members in the cells that the area touches and M the size of the sorted set"
