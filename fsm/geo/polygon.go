package geo

import "math"

// This file implements searches by polygon. Edges are straight lines in longitude and latitude, not
// great circles, and never cross the antimeridian.

// NewPolygon returns the closed polygon with these vertices, of which there must be at least three.
// Distances are measured in metres from the vertices' centroid on the sphere.
func NewPolygon(vertices []Point) Shape {
	return Shape{Vertices: vertices, Unit: 1, Center: centroid(vertices)}
}

// centroid sums the points as vectors from the earth's centre, and returns the sum's direction.
func centroid(points []Point) Point {
	var x, y, z float64
	for _, p := range points {
		lon, lat := radians(p.Longitude), radians(p.Latitude)
		x += float64(cos(lat) * cos(lon))
		y += float64(cos(lat) * sin(lon))
		z += sin(lat)
	}
	p := Point{angle(y, x) / degree, angle(z, math.Sqrt(float64(x*x)+float64(y*y))) / degree}
	// Clamp to the geohash grid, which excludes its eastern and northern edges.
	const nearEdge = 1e-10
	return Point{min(max(p.Longitude, MinLongitude), MaxLongitude-nearEdge), min(max(p.Latitude, MinLatitude), MaxLatitude-nearEdge)}
}

// angle returns the angle in radians between the x axis and a point, as math.Atan2 does, but the same on every processor.
func angle(y, x float64) float64 {
	length := math.Sqrt(float64(x*x) + float64(y*y))
	if length == 0 {
		return 0
	}
	a := 0.0
	if math.Abs(y) <= math.Abs(x) {
		a = asin(math.Abs(y) / length)
	} else {
		a = math.Pi/2 - asin(math.Abs(x)/length)
	}
	if x < 0 {
		a = math.Pi - a
	}
	return math.Copysign(a, y)
}

// polygonBounds returns the smallest rectangle around the vertices.
func (s *Shape) polygonBounds() area {
	a := area{west: MaxLongitude, south: MaxLatitude, east: MinLongitude, north: MinLatitude}
	for _, v := range s.Vertices {
		a.west, a.east = min(a.west, v.Longitude), max(a.east, v.Longitude)
		a.south, a.north = min(a.south, v.Latitude), max(a.north, v.Latitude)
	}
	return a
}

// polygonReach returns the distance in metres from the centre to the farthest corner of the rectangle around the vertices.
func (s *Shape) polygonReach() float64 {
	a := s.polygonBounds()
	return max(Distance(s.Center, Point{a.west, a.north}), Distance(s.Center, Point{a.east, a.north}),
		Distance(s.Center, Point{a.west, a.south}), Distance(s.Center, Point{a.east, a.south}))
}

// reaches reports whether the cell and its eight neighbors cover a rectangle. Comparing distances
// is not enough, because a short distance spans many cells near a pole.
func (c cell) reaches(far area) bool {
	last := uint32(1)<<c.step - 1
	return (c.lon == last || c.moved(1, 0).area().east >= far.east) && (c.lon == 0 || c.moved(-1, 0).area().west <= far.west) &&
		(c.lat == last || c.moved(0, 1).area().north >= far.north) && (c.lat == 0 || c.moved(0, -1).area().south <= far.south)
}

// inside reports whether p is in the polygon: a ray from p to the east then crosses an odd number
// of edges. The result for a point on an edge is unspecified.
func inside(vertices []Point, p Point) bool {
	in := false
	a := vertices[len(vertices)-1]
	for _, b := range vertices {
		if (a.Latitude > p.Latitude) != (b.Latitude > p.Latitude) {
			up := (p.Latitude - b.Latitude) / (a.Latitude - b.Latitude)
			if p.Longitude < float64((a.Longitude-b.Longitude)*up)+b.Longitude {
				in = !in
			}
		}
		a = b
	}
	return in
}
